/* In each period the agent compares its file, reports, and fetches a grant if the leader has another generation or is silent. */
#include "cli/machine/key_agent.h"

#include <inttypes.h>
#include <libgen.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>

#include "cli/machine/key_client.h"
#include "cli/machine/key_socket.h"
#include "gateway/s3/data/key_agreement.h"
#include "master/machines/listing_proof.h"
#include "master/machines/machines.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/auth/security_notes.h"
#include "net/client/master_client.h"
#include "net/client/master_start.h"
#include "net/client/sync_client.h"
#include "net/health/own_daemons.h"
#include "net/marker_files.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/thread.h"
#include "net/text/ascii.h"
#include "net/text/text_buffer.h"

#define CALL_MS        2000u
#define HURRY_MS       100u
#define HURRY_FOR_MS   10000u
#define FOREIGN_LOG_MS 3600000u

/* Its memory is excluded from core dumps. */
struct agent {
    uint32_t id;
    uint64_t started_ms;
    struct dfs_key own, other, spare;
    bool has_key_pair;
    uint64_t confirmed;        /* the generation that it reports */
    uint64_t spare_generation; /* that it has written to the spare path */
    uint64_t report_ms;        /* of the next report, while it has no key pair */
    uint64_t first_dir;        /* dir_id() at the start; 0 once a daemon has marked the directory */
    char trouble[JOIN_WHY_MAX], logged[JOIN_WHY_MAX];
    struct grant grant;
    struct master_call call;
    struct sync_wait outcome;
    int status;
    struct bytes body;
    char response[sizeof(uint64_t) + GRANT_BYTES_MAX];
};

static struct key_agent_options options;
static struct sync_client *client; /* of the agent's thread; a leak checker would not find it in the agent's memory */
static _Atomic uint64_t removed_s;
static bool is_deferred; /* key_agent_start() has had nothing to do */

bool key_agent_may_use(const struct shared_secrets *s)
{
    char id[KEYRING_ID_TEXT];

    return keyring_count() == 0 || keyring_is_generated() || strcmp(s->adopted, keyring_id(0, id)) == 0;
}

bool key_agent_copy_local(const char *masters, struct dfs_key *out)
{
    struct key_search s = {.masters = masters, .trust = TRUST_OF_DAEMON};
    bool is_found = key_socket_find(&s) && key_file_fit(&s.key, masters) != 0;

    if (is_found)
        log_info("taking the cluster key from '%s', which belongs to another daemon on this machine", s.path);
    s.key.role = MACHINE_STORAGE;
    *out = is_found ? s.key : (struct dfs_key){0};
    sodium_memzero(&s.key, sizeof s.key);
    return is_found;
}

/* ---- the file ---- */

/* An empty mount point must not get the file. */
static bool is_dir_in_use(const char *path)
{
    static const char *const markers[] = {MARKER_FILE_NAMES};
    char copy[PATH_MAX], marker[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", path);
    const char *dir = dirname(copy);

    for (size_t i = 0; i < ARRAY_LEN(markers); i++) {
        snprintf(marker, sizeof marker, "%s/%s", dir, markers[i]);
        if (disk_stat(marker, &(struct stat){0}) == 0)
            return true;
    }
    return false;
}

/* Of the file's directory, or 0.  An empty mount point in its place has another id. */
static uint64_t dir_id(void)
{
    char copy[PATH_MAX];
    struct stat st;

    snprintf(copy, sizeof copy, "%s", dfs_key_path());
    return disk_stat(dirname(copy), &st) == 0 ? rand_mix64(st.st_dev) ^ st.st_ino : 0;
}

/* No daemon marks the -mdir of a node that only stores, so that is known by its id. */
static int write_in_own_dir(const struct agent *a)
{
    int rc = disk_stat(dfs_key_path(), &(struct stat){0});
    bool is_own = rc == 0 || is_dir_in_use(dfs_key_path()) || (a->first_dir != 0 && a->first_dir == dir_id());

    return is_own ? dfs_key_write(dfs_key_path(), &a->own) : rc;
}

/* Whether the spare path has a file of another machine with none of our keys, which may be all that its cluster has. */
static bool is_spare_foreign(struct agent *a)
{
    static struct log_gate rate;
    const struct keyring *keys = &a->spare.shared.keys;
    uint64_t skipped;
    bool is_foreign = !options.has_new_key && dfs_key_read(options.spare_path, &a->spare) == 0 && keys->count != 0 &&
                      sodium_memcmp(a->spare.public_key, a->own.public_key, MACHINE_KEY_BYTES) != 0 &&
                      (keyring_count() == 0 || keyring_count_shared(keys) == 0);

    sodium_memzero(&a->spare, sizeof a->spare);
    if (is_foreign && log_every(&rate, FOREIGN_LOG_MS, &skipped))
        log_warning("'%s' has a key that this cluster does not use, so no spare copy replaces it; delete it if no other cluster "
                    "needs it",
                    options.spare_path);
    return is_foreign;
}

/* Either copy lets the daemon start, so a failed disk does not stop a rotation. */
static bool store_spare(struct agent *a)
{
    if (options.spare_path[0] != '\0' && a->spare_generation != a->own.shared.generation && is_dir_in_use(options.spare_path) &&
        !is_spare_foreign(a) && dfs_key_write(options.spare_path, &a->own) == 0)
        a->spare_generation = a->own.shared.generation;
    return a->spare_generation != 0 && a->spare_generation == a->own.shared.generation;
}

static void store(struct agent *a)
{
    int rc = options.writes_file ? write_in_own_dir(a) : 0;
    bool is_confirmed = a->has_key_pair && a->confirmed == a->own.shared.generation;

    if (store_spare(a) || rc == 0 || !options.is_daemon)
        a->confirmed = a->own.shared.generation;
    else if (rc != DFS_ENOTFOUND || !is_confirmed) /* whoever uses the directory reports its absence */
        snprintf(a->trouble, sizeof a->trouble, "cannot write '%.500s': %s", dfs_key_path(), dfs_err_text(rc));
}

/* A daemon with a full disk must still be able to follow the cluster, so the keys are used before they are stored. */
static void take_other(struct agent *a, bool is_stored)
{
    char id[KEYRING_ID_TEXT];

    if (!key_agent_may_use(&a->other.shared) && a->other.removed_s == 0)
        return;
    bool is_new = a->other.shared.keys.count != 0 &&
                  sodium_memcmp(a->own.shared.keys.keys[0], a->other.shared.keys.keys[0], KEYRING_KEY_BYTES) != 0;

    if (dfs_key_use(&a->other) != 0)
        return;
    a->own = a->other;
    a->has_key_pair = true;
    if (is_new && options.is_daemon)
        log_info("this process now uses the cluster key %s", keyring_id(0, id));
    if (is_stored)
        a->confirmed = a->own.shared.generation;
    else
        store(a);
    atomic_store(&removed_s, a->own.removed_s);
}

/* Another process may have written a later generation.  A daemon restores a file that is lost, damaged or old. */
static void compare_file(struct agent *a)
{
    int rc = dfs_key_read(dfs_key_path(), &a->other);

    if (options.is_daemon && a->first_dir != 0 && is_dir_in_use(dfs_key_path()))
        a->first_dir = 0; /* a disk that is erased or replaced may keep the id */
    if (rc == 0 && a->other.shared.generation > a->own.shared.generation)
        take_other(a, true);
    else if (rc == 0 && a->other.shared.generation == a->own.shared.generation)
        a->confirmed = a->own.shared.generation;
    else if (options.is_daemon)
        store(a);
    store_spare(a);
}

/* ---- reports ---- */

static void put_field(struct text_buffer *form, const char *name, const char *value)
{
    char escape[3];

    text_printf(form, "&%s=", name);
    for (; *value != '\0'; value++) {
        ascii_put_percent(escape, *value);
        text_append(form, ascii_is_alnum(*value) ? bytes_of(value, 1) : bytes_of(escape, sizeof escape));
    }
}

static void on_response(struct master_call *c, int rc, int status, struct bytes body)
{
    struct agent *a = CONTAINER_OF(c, struct agent, call);

    a->status = rc == 0 ? status : 0;
    a->body = body;
    sync_finish(&a->outcome, rc);
}

/* Sends the form with the name of the process, and releases it.  Sets a->status, which is 0 without a response, and a->body. */
static void post(struct agent *a, const char *path, const char *name, struct text_buffer *form)
{
    char error[SYNC_ERROR_MAX];

    put_field(form, "name", name);
    put_field(form, "master", options.own_master);
    a->status = 0;
    a->outcome = (struct sync_wait){0};
    a->call = (struct master_call){.path = path,
                                   .form = bytes_of(form->data, form->len),
                                   .response = a->response,
                                   .response_cap = sizeof a->response,
                                   .is_urgent = true,
                                   .done = on_response};
    if (!form->failed && (client != NULL || sync_client_new(options.masters, CALL_MS, false, &client, error) == 0))
        sync_await(client, &a->outcome, master_call_start(sync_client_objects(client)->masters, &a->call));
    text_release(form);
}

/* Only a machine that knows no master takes a grant from the response. */
static void report(struct agent *a)
{
    char machine[2 * MACHINE_KEY_BYTES + 1], proof_text[2 * KEYRING_KEY_BYTES + 1];
    uint8_t proof[KEYRING_KEY_BYTES];
    struct text_buffer form = {0};

    text_printf(&form, "process=%" PRIu32 "&generation=%" PRIu64 "&grant=%d", a->id, a->confirmed, a->own.shared.master_count == 0);
    if (a->has_key_pair)
        put_field(&form, "machine", sodium_bin2hex(machine, sizeof machine, a->own.public_key, MACHINE_KEY_BYTES));
    if (a->has_key_pair && keyring_count() != 0) {
        listing_proof(a->own.public_key, proof);
        put_field(&form, "proof", sodium_bin2hex(proof_text, sizeof proof_text, proof, sizeof proof));
    }
    put_field(&form, "trouble", a->logged);
    post(a, ROUTE_OF_REPORT, options.name, &form);
}

/* The keys that the operator has configured, for master/base/key_reports.h.  An NBD gateway is otherwise named by its host. */
static void report_configured_keys(struct agent *a)
{
    char obstacle[SECURITY_NOTE_BYTES], id[KEYRING_ID_TEXT];
    uint32_t count = keyring_is_generated() ? 0 : keyring_count();
    struct text_buffer form = {0};

    security_obstacle_current(obstacle);
    text_printf(&form, "uptimeMs=%" PRIu64 "&keys=", clock_mono_ms() - a->started_ms);
    for (uint32_t i = 0; i < count; i++)
        text_printf(&form, "%s%s", i != 0 ? "," : "", keyring_id(i, id));
    put_field(&form, "obstacle", obstacle);
    bool has_s3 = key_agreement_put(&form);

    if (has_s3 || count != 0 || obstacle[0] != '\0')
        post(a, "/cluster/key/report", strchr(options.name, ':') != NULL ? options.name : own_daemons_address(OWN_NBD), &form);
    if (has_s3)
        key_agreement_take(a->status, a->body);
    text_release(&form);
}

/* ---- a period ---- */

static bool has_generation(const struct agent *a)
{
    return a->status == 200 && a->body.n >= sizeof(uint64_t);
}

/* The key pair is on disk before it is sent. */
static void ask_to_be_listed(struct agent *a)
{
    if (options.copies_local_file && keyring_count() == 0 && key_agent_copy_local(options.masters, &a->other)) {
        take_other(a, false);
        return;
    }
    if (clock_mono_ms() < a->report_ms)
        return;
    report(a);
    a->report_ms = clock_mono_ms() + (has_generation(a) ? 0 : REPORT_UNLISTED_PERIOD_MS - REPORT_PERIOD_MS);
    if (!has_generation(a))
        return;
    dfs_key_init(&a->own, options.own_master[0] != '\0' ? MACHINE_MASTER : MACHINE_STORAGE);
    store(a);
    a->has_key_pair = a->trouble[0] == '\0' && dfs_key_use(&a->own) == 0;
}

static void take_first_grant(struct agent *a)
{
    const size_t head = sizeof(uint64_t);

    if (!has_generation(a) || grant_unseal(bytes_of(a->body.p + head, a->body.n - head), &a->own, &a->grant) != 0)
        return;
    a->other = a->own;
    grant_apply(&a->grant, &a->other);
    take_other(a, false);
}

static void fetch(struct agent *a)
{
    char why[JOIN_WHY_MAX];

    a->other = a->own;
    int rc = machine_fetch(&(struct fetch_request){.masters = options.masters}, &a->other, why);

    if (rc == 0)
        take_other(a, false);
    else if (rc == DFS_ECORRUPT || (rc == DFS_EDENIED && a->status != 200 && a->status != 204 && a->status != 503))
        memcpy(a->trouble, why, sizeof why);
}

static void follow(struct agent *a)
{
    uint64_t generation = a->own.shared.generation;

    report(a);
    if (a->own.shared.master_count == 0)
        take_first_grant(a);
    else if (!has_generation(a) || be64_get(a->body.p) != generation)
        fetch(a);
    if (a->own.shared.generation != generation) /* the leader need not wait for the next period */
        report(a);
    compare_file(a);
}

/* A daemon that is started together with its master looks for that one's file at once, and then ever more rarely.  The
 * spare copy is as urgent, but must wait until its directory is open. */
static uint64_t period_ms(const struct agent *a)
{
    bool seeks = options.copies_local_file && keyring_count() == 0;
    bool lacks_spare = options.spare_path[0] != '\0' && a->spare_generation == 0 && keyring_is_generated();

    return seeks || lacks_spare ? min_u64((clock_mono_ms() - a->started_ms) / 2 + HURRY_MS, REPORT_PERIOD_MS) : REPORT_PERIOD_MS;
}

/* An S3 gateway that has just started is not ready before its first report. */
static void wait_for_period(struct agent *a)
{
    for (uint64_t until_ms = clock_mono_ms() + period_ms(a), now_ms; (now_ms = clock_mono_ms()) < until_ms;) {
        bool hurries = key_agreement_is_pending() && now_ms - a->started_ms < HURRY_FOR_MS;
        uint32_t ms = hurries ? HURRY_MS : (uint32_t)(until_ms - now_ms);

        if (client != NULL)
            sync_wait_for(client, &(struct sync_wait){0}, ms);
        else
            clock_sleep_ms(ms);
        if (!hurries)
            return;
        report_configured_keys(a);
    }
}

static void *run(void *arg)
{
    struct agent *a = arg;

    pthread_setname_np(pthread_self(), "dfs-key-agent");
    a->id = rand_u32();
    a->first_dir = dir_id();
    a->started_ms = clock_mono_ms();
    a->report_ms = clock_mono_ms() + REPORT_UNLISTED_PERIOD_MS - REPORT_PERIOD_MS;
    if (options.is_daemon && a->own.shared.generation != 0)
        compare_file(a);
    while (atomic_load(&removed_s) == 0) {
        wait_for_period(a);
        a->trouble[0] = '\0';
        a->has_key_pair = dfs_key_current(&a->own);
        if (a->has_key_pair)
            follow(a);
        else
            ask_to_be_listed(a);
        if (options.is_daemon)
            report_configured_keys(a);
        if (a->trouble[0] != '\0' && strcmp(a->trouble, a->logged) != 0)
            log_error("%s", a->trouble);
        memcpy(a->logged, a->trouble, sizeof a->logged);
    }
    sync_client_free(client);
    sodium_free(a);
    return NULL;
}

void key_agent_configure(const struct key_agent_options *o)
{
    options = *o;
    if (o->copies_local_file && keyring_count() == 0)
        masters_expect_local_key();
}

void key_agent_resume(void)
{
    if (is_deferred && key_agent_start() != 0)
        log_warning("cannot start the thread that follows rotations of the cluster key");
}

int key_agent_start(void)
{
    pthread_t thread;

    is_deferred = options.name[0] == '\0';
    if (is_deferred)
        return 0;
    struct agent *a = sodium_malloc(sizeof *a);

    if (a == NULL)
        return DFS_ENOTHREAD;
    memset(a, 0, sizeof *a);
    dfs_key_current(&a->own);
    a->confirmed = options.is_daemon ? 0 : a->own.shared.generation;
    if (own_daemons_address(OWN_S3)[0] != '\0')
        key_agreement_expect();
    int rc = thread_start(&thread, run, a);

    if (rc == 0)
        pthread_detach(thread);
    else
        sodium_free(a);
    return rc;
}

uint64_t key_agent_removed_s(void)
{
    return atomic_load(&removed_s);
}
