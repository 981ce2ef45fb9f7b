/* Polls the files.  The thread is never joined, because a disk may hang. */
#include "conf/security/security_watch.h"

#include <limits.h>
#include <sodium.h>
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
static char key_path[PATH_MAX]; /* under the lock */

struct watch {
    struct tls_renewal tls;
    uint64_t key_seen, key_taken; /* values of file_etag() */
    uint32_t failures;            /* consecutive periods */
    char logged[SECURITY_NOTE_BYTES];
};

void security_watch_key_file(const char *path)
{
    struct stat st;
    bool can_be_read_again = disk_stat(path, &st) == 0 && S_ISREG(st.st_mode);

    pthread_mutex_lock(&lock);
    snprintf(key_path, sizeof key_path, "%s", can_be_read_again ? path : "");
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

    if (tls_why != NULL)
        snprintf(text, sizeof text, "the TLS files have changed on disk, but the old ones stay in use: %.400s", tls_why);
    if (!renew_keys(w, why))
        snprintf(text, sizeof text, "the cluster key file has changed on disk, but the old keys stay in use: %.400s", why);
    if (text[0] != '\0' && strcmp(text, w->logged) != 0)
        log_warning("%s", text);
    memcpy(w->logged, text, sizeof text);
    w->failures = text[0] != '\0' ? w->failures + 1 : 0;
    security_obstacle_publish(w->failures >= PATIENCE_PERIODS ? text : "");
}

static void *watch_files(void *unused)
{
    struct watch w = {0};

    (void)unused;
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
    bool has_files = key_path[0] != '\0';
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
