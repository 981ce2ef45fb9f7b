/* A generated key is written to its file before it is stored in the cluster, so a crash cannot leave a key that nobody knows.  The
 * key of an older file is never stored: the operator may have removed it from the cluster. */
#include "gateway/s3/admin_key.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "gateway/s3/admin/keys.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/ui/ui.h"
#include "needle/check.h"
#include "net/health/advice.h"
#include "net/sys/await.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/work.h"
#include "net/tls/cluster_ca.h"

#define KEY_FILE "admin.env"
#define CA_FILE "ca.crt"
#define FILE_BYTES_MAX 4096u
#define ID_LINE "export AWS_ACCESS_KEY_ID="
#define RETRY_MS 1000u
#define LOG_INTERVAL_MS 30000u

struct admin_key {
    struct s3_gateway *gateway;
    const struct s3_server_options *options;
    void (*done)(void *arg);
    void *arg;
    char path[PATH_MAX], url[CLUSTER_CA_URL_MAX]; /* of the file, and in it */

    struct fiber fiber;

    struct s3_credentials generated;
    char older_id[S3_ID_CHARS + 1]; /* of the key that the file had at the start, or "" */
    bool ignores_variables;         /* they may not replace the stored key */
    bool has_older;                 /* the cluster has that key */
    bool is_saved;                  /* the file has `generated` */
    int save_errno;                 /* of a failed attempt */
    struct work_pool *pool;
    struct work work;
    struct sync_wait worked;
};

static void log_usage(const struct admin_key *a)
{
    const struct s3_server_options *o = a->options;

    if (o->admin_id != NULL && !a->ignores_variables) {
        log_info("serving S3 at %s; the admin key is that of %s", a->gateway->url,
                 o->service.acts_as_minio ? "MINIO_ROOT_USER" : "AWS_ACCESS_KEY_ID");
    } else if (a->is_saved || a->has_older) {
        log_info("serving S3 at %s; %s in '%s', for example:", a->gateway->url,
                 a->is_saved ? "the new admin key is" : "an earlier start has saved the admin key", a->path);
        log_info("  . '%s' && aws --endpoint-url %s s3 mb s3://first", a->path, a->is_saved ? a->url : a->gateway->url);
    } else {
        log_info("serving S3 at %s with the keys of the cluster; `dfs s3 key new NAME` creates another", a->gateway->url);
        if (a->older_id[0] != '\0')
            log_warning("the cluster does not have the key in '%s'; remove that file", a->path);
    }
    log_info("the web UI for S3 is at %s" S3_UI_PATH, a->gateway->url);
}

/* ---- the file, on a thread of its own ---- */

/* Writes the CA beside the key's file, and appends the lines that name it to the text of that. */
static int save_ca(const struct admin_key *a, char text[FILE_BYTES_MAX])
{
    char path[PATH_MAX], certificate[CLUSTER_CA_BYTES_MAX];
    size_t used = strlen(text);

    snprintf(path, sizeof path, "%.*s" CA_FILE, (int)(strlen(a->path) - strlen(KEY_FILE)), a->path);
    snprintf(text + used, FILE_BYTES_MAX - used, "export AWS_CA_BUNDLE=%s\n" CLUSTER_CA_SHELL_LINES,
             advice_command("%s", path).text);
    cluster_ca_certificate(certificate);
    return disk_replace_file(path, certificate, strlen(certificate));
}

static void save_file(struct work *w)
{
    struct admin_key *a = CONTAINER_OF(w, struct admin_key, work);
    char text[FILE_BYTES_MAX];
    bool has_ca = cluster_ca_client_url(a->gateway->url, a->url);

    snprintf(text, sizeof text,
             ID_LINE "%s\nexport AWS_SECRET_ACCESS_KEY=%s\nexport AWS_DEFAULT_REGION=%.255s\nexport AWS_ENDPOINT_URL=%s\n"
                     "export AWS_REGION=%.255s\n", /* the SDKs for Java and JavaScript read only this one */
             a->generated.id, a->generated.secret, a->options->service.region, a->url, a->options->service.region);
    a->is_saved = (!has_ca || save_ca(a, text) == 0) && disk_replace_private_file(a->path, text, strlen(text)) == 0;
    a->save_errno = errno;
    sodium_memzero(text, sizeof text);
}

static void remove_file(struct work *w)
{
    struct admin_key *a = CONTAINER_OF(w, struct admin_key, work);

    disk_unlink(a->path);
    a->is_saved = false;
}

static void on_file_changed(struct work *w)
{
    sync_finish(&CONTAINER_OF(w, struct admin_key, work)->worked, 0);
}

/* admin_key_free() ends the pool before the fiber, so a cancelled fiber leaves no work behind. */
static int change_file(struct admin_key *a, void (*change)(struct work *w))
{
    if (fiber_is_cancelled())
        return DFS_ECANCELLED;
    a->work = (struct work){.loop = a->gateway->loop, .run = change, .done = on_file_changed};
    a->worked = (struct sync_wait){0};
    work_submit(a->pool, &a->work);
    return await_result(a->gateway->loop, &a->worked, 0);
}

/* ---- the cluster ---- */

static int store(struct s3_caller c, const char *id, const char *secret, S3__Origin origin, unsigned flags)
{
    S3__AccessKey key = S3__ACCESS_KEY__INIT;

    key.name = (char *)S3_ADMIN_NAME;
    key.id = (char *)id;
    key.secret = (char *)secret;
    key.admin = key.may_create = true;
    key.origin = origin;
    key.created_s = loop_wall_s(c.loop);
    return s3_admin_put_key(c, &key, flags);
}

/* Clients use the same variables, perhaps for another service.  Release 0.8.0 has recorded no origin, so there the form decides. */
static bool yields_to_aws_variables(const struct admin_key *a, const S3__AccessKey *key, bool is_same)
{
    if (key->is_disabled || key->origin != S3__ORIGIN__UNKNOWN_ORIGIN)
        return key->is_disabled || key->origin == S3__ORIGIN__AWS_VARIABLES;
    return strcmp(key->id, a->older_id) != 0 && (is_same || !s3_key_looks_generated(key));
}

static void ignore_variables(struct admin_key *a, const S3__AccessKey *stored)
{
    log_warning("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are ignored, because they have not set the cluster's admin key; to "
                "replace it, run `dfs s3 key remove " S3_ADMIN_NAME "` and start again");
    a->ignores_variables = true;
    a->has_older = strcmp(stored->id, a->older_id) == 0;
}

/* An unchanged key is not written again, so that a gateway also starts when the cluster is full. */
static int use_key_of_environment(struct admin_key *a, struct s3_caller c)
{
    const struct s3_server_options *o = a->options;
    S3__Origin origin = o->service.acts_as_minio ? S3__ORIGIN__OTHER_ORIGIN : S3__ORIGIN__AWS_VARIABLES;
    S3__AccessKey *key;
    int rc = s3_admin_get_named_key(c, S3_ADMIN_NAME, &key);

    if (rc < 0)
        return rc;
    bool is_same = key != NULL && key->admin && !key->is_disabled && strcmp(key->id, o->admin_id) == 0 &&
                   bytes_eq(s3_key_secret(key), bytes_str(o->admin_secret));
    bool may_replace = key == NULL || o->service.acts_as_minio || yields_to_aws_variables(a, key, is_same);

    if (may_replace && (!is_same || key->origin != origin))
        rc = store(c, o->admin_id, o->admin_secret, origin, key != NULL ? S3_KEY_REPLACES : 0);
    else if (!is_same)
        ignore_variables(a, key);
    if (rc == 0 && may_replace && !is_same)
        log_info("the key of the environment is stored as '" S3_ADMIN_NAME "', and replaces any earlier key of that name");
    if (rc == 0)
        log_usage(a);
    if (rc != S3_ENTITY_ALREADY_EXISTS)
        return rc;
    rc = s3_admin_get_key(c, o->admin_id, &key);
    if (rc != 0 || strcmp(key->name, S3_ADMIN_NAME) == 0) /* another gateway was faster */
        return rc < 0 ? rc : DFS_EAGAIN;
    if (!key->admin || !bytes_eq(s3_key_secret(key), bytes_str(o->admin_secret)))
        log_error("the S3 admin key of the environment is ignored: another key has its id; `dfs s3 key list` shows which");
    return 0;
}

/* Whether the cluster has an admin key, and whether it has the generated one. */
static int read_keys(struct admin_key *a, struct s3_caller c, bool *has_admin, bool *has_generated)
{
    S3__Result *keys = NULL;
    int rc = s3_admin_list_keys(c, &keys);

    for (size_t i = 0; rc == 0 && i < keys->n_access_keys; i++) {
        const S3__AccessKey *key = keys->access_keys[i];

        if (key->is_disabled)
            continue;
        *has_admin |= key->admin || strcmp(key->name, S3_ADMIN_NAME) == 0;
        *has_generated |= strcmp(key->id, a->generated.id) == 0;
        a->has_older |= strcmp(key->id, a->older_id) == 0;
    }
    return rc;
}

/* DFS_EAGAIN: the next step follows from the state of the cluster, which must be read again. */
static int use_generated_key(struct admin_key *a, struct s3_caller c)
{
    bool has_admin = false, has_generated = false;
    int rc = read_keys(a, c, &has_admin, &has_generated);

    if (rc != 0)
        return rc;
    if (!has_admin && !a->is_saved) {
        rc = change_file(a, save_file);
        if (rc == 0 && !a->is_saved)
            return error_line_set(c.error, DFS_EIO, "cannot save the admin key in '%s': %s", a->path, strerror(a->save_errno));
        return rc != 0 ? rc : DFS_EAGAIN;
    }
    if (!has_admin)
        rc = store(c, a->generated.id, a->generated.secret, S3__ORIGIN__OTHER_ORIGIN, 0);
    else if (a->is_saved && !has_generated)
        rc = change_file(a, remove_file);
    if (rc == 0)
        log_usage(a);
    return rc == S3_ENTITY_ALREADY_EXISTS ? DFS_EAGAIN : rc; /* another gateway was faster */
}

static void explain_wait(struct admin_key *a, const char *why)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, LOG_INTERVAL_MS, &more))
        log_warning("the S3 gateway is not ready yet: %s", why);
    s3_catalog_explain_wait(a->gateway->catalog, why);
}

static void run(struct fiber *fiber)
{
    struct admin_key *a = CONTAINER_OF(fiber, struct admin_key, fiber);
    struct arena arena = {0};
    char error[ERROR_LINE_MAX];
    struct s3_caller c = s3_caller_of_gateway(a->gateway, &arena, error);
    int rc;

    do {
        rc = a->options->admin_id != NULL ? use_key_of_environment(a, c) : use_generated_key(a, c);
        arena_release(&arena);
        if (rc == 0 || fiber_is_cancelled())
            return;
        if (rc != DFS_EAGAIN)
            explain_wait(a, rc > 0 ? s3_error_info((enum s3_error)rc)->code : error);
    } while (await_sleep(c.loop, rc == DFS_EAGAIN ? 0 : RETRY_MS) == 0);
}

static void on_done(struct fiber *fiber)
{
    struct admin_key *a = CONTAINER_OF(fiber, struct admin_key, fiber);

    sodium_memzero(&a->generated, sizeof a->generated);
    a->done(a->arg);
}

static void read_older_id(struct admin_key *a)
{
    char *text;
    size_t n;

    if (disk_read_file(a->path, FILE_BYTES_MAX, &text, &n) != 0)
        return;
    if (strncmp(text, ID_LINE, strlen(ID_LINE)) == 0)
        snprintf(a->older_id, sizeof a->older_id, "%.*s", (int)S3_ID_CHARS, text + strlen(ID_LINE));
    sodium_memzero(text, n);
    free(text);
}

/* The path is absolute, so that the logged command works in any directory. */
static int prepare_file(struct admin_key *a)
{
    const char *dir = a->options->core.dir;
    char cwd[PATH_MAX] = "";

    if (dir[0] != '/' && getcwd(cwd, sizeof cwd) != NULL && strncmp(dir, "./", 2) == 0)
        dir += 2;
    if ((size_t)snprintf(a->path, sizeof a->path, "%s%s%s/" KEY_FILE, cwd, cwd[0] != '\0' ? "/" : "", dir) >= sizeof a->path)
        return DFS_ETOOBIG;
    read_older_id(a);
    if (a->options->admin_id != NULL)
        return 0;
    s3_credentials_generate(&a->generated);
    return work_pool_new("dfs-s3-key", 1, &a->pool);
}

int admin_key_new(struct s3_gateway *g, const struct s3_server_options *o, void (*done)(void *arg), void *arg,
                  struct admin_key **out)
{
    struct admin_key *a = calloc(1, sizeof *a);

    if (a == NULL)
        return DFS_ENOMEM;
    a->gateway = g;
    a->options = o;
    a->done = done;
    a->arg = arg;
    a->fiber = (struct fiber){.run = run, .done = on_done};
    int rc = prepare_file(a);
    if (rc == 0)
        rc = fiber_start(g->loop, &a->fiber);
    if (rc != 0) {
        admin_key_free(a);
        return rc;
    }
    *out = a;
    return 0;
}

void admin_key_free(struct admin_key *a)
{
    if (a == NULL)
        return;
    if (a->pool != NULL) {
        work_pool_free(a->pool);
        loop_run_posted(a->gateway->loop);
    }
    fiber_cancel(&a->fiber);
    sodium_memzero(&a->generated, sizeof a->generated);
    free(a);
}
