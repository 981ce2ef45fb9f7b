/* Polls the files.  The thread is never joined, because a disk may hang. */
#include "conf/security/security_watch.h"

#include <limits.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "conf/key_file.h"
#include "net/auth/security_notes.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/file_etag.h"
#include "net/sys/log.h"
#include "net/sys/thread.h"
#include "net/tls/renewal.h"

#define PERIOD_MS        1000u
/* Files that are being copied may not fit together for so long. */
#define PATIENCE_PERIODS 5u

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char key_path[PATH_MAX], settings_path[PATH_MAX]; /* under the lock, as are the next two */
static char settings_obstacle[SECURITY_NOTE_BYTES];
static uint64_t settings_judged; /* a value of file_etag() */
static atomic_bool have_settings_changed;

struct watch {
    struct tls_renewal tls;
    uint64_t key_seen, key_taken, settings_seen; /* values of file_etag() */
    uint32_t failures, settings_rests;           /* consecutive periods */
    char logged[SECURITY_NOTE_BYTES];
};

/* A pipe cannot be read again. */
static void set_path(char watched[PATH_MAX], const char *path)
{
    struct stat st;
    bool can_be_read_again = disk_stat(path, &st) == 0 && S_ISREG(st.st_mode);

    pthread_mutex_lock(&lock);
    snprintf(watched, PATH_MAX, "%s", can_be_read_again ? path : "");
    pthread_mutex_unlock(&lock);
}

void security_watch_key_file(const char *path)
{
    set_path(key_path, path);
}

void security_watch_judge_settings(const char *why)
{
    pthread_mutex_lock(&lock);
    snprintf(settings_obstacle, sizeof settings_obstacle, "%s", why);
    pthread_mutex_unlock(&lock);
}

void security_watch_settings_file(const char *path)
{
    uint64_t etag = file_etag(0, path);

    set_path(settings_path, path);
    pthread_mutex_lock(&lock);
    settings_judged = etag;
    settings_obstacle[0] = '\0';
    pthread_mutex_unlock(&lock);
}

bool security_watch_take_change(void)
{
    return atomic_exchange(&have_settings_changed, false);
}

/* A file that was rejected is judged again and again, because the cause may be in a file that it names. */
static void look_at_settings(struct watch *w, char obstacle[SECURITY_NOTE_BYTES])
{
    char path[PATH_MAX];

    pthread_mutex_lock(&lock);
    memcpy(path, settings_path, sizeof path);
    pthread_mutex_unlock(&lock);
    uint64_t etag = file_etag(0, path);

    w->settings_rests = etag == w->settings_seen ? w->settings_rests + 1 : 0;
    w->settings_seen = etag;
    pthread_mutex_lock(&lock);
    memcpy(obstacle, settings_obstacle, sizeof settings_obstacle);
    if (path[0] != '\0' && w->settings_rests >= PATIENCE_PERIODS && (etag != settings_judged || obstacle[0] != '\0')) {
        settings_judged = etag;
        w->settings_rests = 0;
        have_settings_changed = true;
    }
    pthread_mutex_unlock(&lock);
}

/* Each step of a rotation keeps a key.  Any other file would cut this process off, so that is left to a signal or a restart. */
static bool take_keys(const char *path, char why[KEY_FILE_WHY_MAX])
{
    struct keyring k;
    bool is_taken = key_file_read(path, &k, why) == 0;
    uint32_t shared = is_taken ? keyring_count_shared(&k) : 0;

    if (is_taken && shared == 0) {
        snprintf(why, KEY_FILE_WHY_MAX, "'%.400s' has none of the keys that are in use", path);
        is_taken = false;
    }
    if (is_taken && (shared != k.count || shared != keyring_count()) && keyring_set(&k) == 0)
        log_info("reloaded the cluster key file, which has changed on disk, and now has %u of %u keys", k.count, KEYRING_KEYS_MAX);
    sodium_memzero(&k, sizeof k);
    return is_taken;
}

/* Returns false, and the reason, if the file has changed and is rejected. */
static bool renew_keys(struct watch *w, char why[KEY_FILE_WHY_MAX])
{
    char path[PATH_MAX];

    pthread_mutex_lock(&lock);
    memcpy(path, key_path, sizeof path);
    pthread_mutex_unlock(&lock);
    uint64_t etag = file_etag(0, path);
    bool is_due = path[0] != '\0' && !keyring_is_generated() && etag != w->key_taken && etag == w->key_seen;

    w->key_seen = etag;
    if (is_due && !take_keys(path, why))
        return false;
    if (is_due)
        w->key_taken = etag;
    return true;
}

static void look(struct watch *w)
{
    char why[KEY_FILE_WHY_MAX], text[SECURITY_NOTE_BYTES] = "";
    const char *tls_why = tls_renew(&w->tls);

    look_at_settings(w, text);
    bool has_bad_settings = text[0] != '\0';

    if (tls_why != NULL)
        snprintf(text, sizeof text, "the TLS files have changed on disk, but the old ones stay in use: %.400s", tls_why);
    if (!renew_keys(w, why))
        snprintf(text, sizeof text, "the cluster key file has changed on disk, but the old keys stay in use: %.400s", why);
    if (text[0] != '\0' && strcmp(text, w->logged) != 0)
        log_warning("%s", text);
    memcpy(w->logged, text, sizeof text);
    w->failures = text[0] != '\0' ? w->failures + 1 : 0;
    security_obstacle_publish(w->failures >= PATIENCE_PERIODS || has_bad_settings ? text : "");
}

static void *watch_files(void *)
{
    struct watch w = {0};

    pthread_setname_np(pthread_self(), "dfs-key-files");
    for (;;) {
        clock_sleep_ms(PERIOD_MS);
        look(&w);
    }
    return NULL;
}

int security_watch_start(void)
{
    static bool is_started;
    bool has_files = key_path[0] != '\0' || settings_path[0] != '\0';
    pthread_t thread;

    for (enum tls_use use = 0; use < TLS_USES; use++)
        has_files |= tls_is_on(use);
    if (is_started || !has_files)
        return 0;
    int rc = thread_start(&thread, watch_files, NULL);

    if (rc == 0)
        pthread_detach(thread);
    is_started = rc == 0;
    return rc;
}
