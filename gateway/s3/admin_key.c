/* A generated key is written to its file before it is stored in the cluster, so a crash cannot leave a key that nobody knows.  The
 * key of an older file is never stored: the operator may have removed it from the cluster. */
#include "gateway/s3/admin_key.h"

#include <errno.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "gateway/s3/base/background_call.h"
#include "gateway/s3/base/catalog.h"
#include "gateway/s3/base/credentials.h"
#include "gateway/s3/base/error.h"
#include "gateway/s3/ui/ui.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

#define KEY_FILE "admin.env"
#define FILE_BYTES_MAX 1024u
#define ID_LINE "export AWS_ACCESS_KEY_ID="
#define RETRY_MS 1000u
#define LOG_INTERVAL_MS 30000u

struct admin_key {
    struct s3_gateway *gateway;
    const struct s3_server_options *options;
    void (*done)(void *arg);
    void *arg;
    char url[sizeof "https://" + ADDR_TEXT_MAX], path[PATH_MAX];

    struct background_call call;
    struct loop_timer retry;

    struct s3_credentials generated;
    char older_id[S3_ID_CHARS + 1]; /* of the key that the file had at the start, or "" */
    bool has_older;                 /* the cluster has that key */
    bool is_saved;                  /* the file has `generated` */
    int save_errno;                 /* of a failed attempt */
    struct work_pool *pool;
    struct work work;
};

static void retry(struct admin_key *a, const char *why)
{
    static struct log_gate gate;
    uint64_t more;

    if (log_every(&gate, LOG_INTERVAL_MS, &more))
        log_warning("the S3 gateway is not ready yet: %s", why);
    s3_catalog_explain_wait(a->gateway->catalog, why);
    loop_timer_set(&a->retry, RETRY_MS);
}

static void start_call(struct admin_key *a, const S3__Call *call,
                       void (*done)(struct background_call *c, struct background_outcome *outcome))
{
    a->call.done = done;
    int rc = background_call_start(&a->call, a->gateway, 0, call, S3_OUTAGE_MS);
    if (rc != 0)
        retry(a, dfs_err_text(rc));
}

static void finish(struct admin_key *a)
{
    const struct s3_server_options *o = a->options;

    if (o->admin_id != NULL) {
        log_info("serving S3 at %s; the admin key is that of %s", a->url,
                 o->service.acts_as_minio ? "MINIO_ROOT_USER" : "AWS_ACCESS_KEY_ID");
    } else if (a->is_saved || a->has_older) {
        log_info("serving S3 at %s; %s in '%s', for example:", a->url,
                 a->is_saved ? "the new admin key is" : "an earlier start has saved the admin key", a->path);
        log_info("  . '%s' && aws --endpoint-url %s s3 mb s3://first", a->path, a->url);
    } else {
        log_info("serving S3 at %s with the keys of the cluster; `dfs s3 key new NAME` creates another", a->url);
        if (a->older_id[0] != '\0')
            log_warning("the cluster does not have the key in '%s'; remove that file", a->path);
    }
    log_info("the web UI for S3 is at %s" S3_UI_PATH, a->url);
    sodium_memzero(&a->generated, sizeof a->generated);
    a->done(a->arg);
}

/* ---- the file, on a thread of its own ---- */

static void save_file(struct work *w)
{
    struct admin_key *a = CONTAINER_OF(w, struct admin_key, work);
    char text[FILE_BYTES_MAX];

    snprintf(text, sizeof text,
             ID_LINE "%s\nexport AWS_SECRET_ACCESS_KEY=%s\nexport AWS_DEFAULT_REGION=%.255s\nexport AWS_ENDPOINT_URL=%s\n"
                     "export AWS_REGION=%.255s\n", /* the SDKs for Java and JavaScript read only this one */
             a->generated.id, a->generated.secret, a->options->service.region, a->url, a->options->service.region);
    a->is_saved = disk_replace_private_file(a->path, text, strlen(text)) == 0;
    a->save_errno = errno;
    sodium_memzero(text, sizeof text);
}

static void remove_file(struct work *w)
{
    struct admin_key *a = CONTAINER_OF(w, struct admin_key, work);

    disk_unlink(a->path);
    a->is_saved = false;
}

/* The next step follows from the state of the cluster, which is read again. */
static void on_file_changed(struct work *w)
{
    struct admin_key *a = CONTAINER_OF(w, struct admin_key, work);
    char why[PATH_MAX + 128];

    if (w->run == remove_file || a->is_saved) {
        loop_timer_set(&a->retry, 0);
        return;
    }
    snprintf(why, sizeof why, "cannot save the admin key in '%s': %s", a->path, strerror(a->save_errno));
    retry(a, why);
}

static void change_file(struct admin_key *a, void (*run)(struct work *w))
{
    a->work = (struct work){.loop = a->gateway->loop, .run = run, .done = on_file_changed};
    work_submit(a->pool, &a->work);
}

/* ---- the cluster ---- */

static void on_stored(struct background_call *call, struct background_outcome *outcome)
{
    struct admin_key *a = CONTAINER_OF(call, struct admin_key, call);

    if (outcome->rc != 0) {
        retry(a, outcome->error);
    } else if (outcome->result->error == S3_OK) {
        if (a->options->admin_id != NULL)
            log_info("the key of the environment is stored as '" S3_ADMIN_NAME "', and replaces any earlier key of that name");
        finish(a);
    } else if (outcome->result->error != S3_ENTITY_ALREADY_EXISTS) {
        retry(a, s3_error_info(outcome->result->error)->code);
    } else if (a->options->admin_id == NULL) {
        loop_timer_set(&a->retry, 0); /* another gateway was faster */
    } else {
        log_error("the S3 admin key of the environment is ignored: another key has its id; `dfs s3 key list` shows which");
        a->done(a->arg);
    }
}

static void store(struct admin_key *a, const char *id, const char *secret)
{
    S3__AccessKey key = S3__ACCESS_KEY__INIT;
    S3__PutKey put = S3__PUT_KEY__INIT;

    key.name = (char *)S3_ADMIN_NAME;
    key.id = (char *)id;
    key.secret = (char *)secret;
    key.admin = key.may_create = true;
    key.created_s = loop_wall_s(a->gateway->loop);
    put.key = &key;
    put.replaces = a->options->admin_id != NULL;
    start_call(a, S3_CALL(PUT_KEY, put_key, &put), on_stored);
}

/* An unchanged key is not written again, so that a gateway also starts when the cluster is full. */
static void on_key(struct background_call *call, struct background_outcome *outcome)
{
    struct admin_key *a = CONTAINER_OF(call, struct admin_key, call);
    const S3__AccessKey *key = outcome->rc == 0 ? outcome->result->access_key : NULL;

    if (outcome->rc != 0)
        retry(a, outcome->error);
    else if (key != NULL && key->admin && bytes_eq(s3_key_secret(key), bytes_str(a->options->admin_secret)))
        finish(a);
    else
        store(a, a->options->admin_id, a->options->admin_secret);
}

static void on_keys(struct background_call *call, struct background_outcome *outcome)
{
    struct admin_key *a = CONTAINER_OF(call, struct admin_key, call);
    const S3__Result *result = outcome->result;
    bool has_admin = false, has_generated = false;

    if (outcome->rc != 0 || result->error != S3_OK) {
        retry(a, outcome->rc != 0 ? outcome->error : s3_error_info(result->error)->code);
        return;
    }
    for (size_t i = 0; i < result->n_access_keys; i++) {
        has_admin |= result->access_keys[i]->admin || strcmp(result->access_keys[i]->name, S3_ADMIN_NAME) == 0;
        a->has_older |= strcmp(result->access_keys[i]->id, a->older_id) == 0;
        has_generated |= strcmp(result->access_keys[i]->id, a->generated.id) == 0;
    }
    if (!has_admin && !a->is_saved)
        change_file(a, save_file);
    else if (!has_admin)
        store(a, a->generated.id, a->generated.secret);
    else if (a->is_saved && !has_generated)
        change_file(a, remove_file);
    else
        finish(a);
}

static void read_cluster(void *arg)
{
    struct admin_key *a = arg;
    S3__GetKey get = S3__GET_KEY__INIT;

    get.id = (char *)a->options->admin_id;
    if (get.id != NULL)
        start_call(a, S3_CALL(GET_KEY, get_key, &get), on_key);
    else
        start_call(a, S3_CALL(LIST_KEYS, list_keys, &(S3__Empty)S3__EMPTY__INIT), on_keys);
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
    s3_credentials_generate(&a->generated);
    return work_pool_new("dfs-s3-key", 1, &a->pool);
}

int admin_key_new(struct s3_gateway *g, const struct s3_server_options *o, void (*done)(void *arg), void *arg,
                  struct admin_key **out)
{
    struct admin_key *a = calloc(1, sizeof *a);
    char address[ADDR_TEXT_MAX];

    if (a == NULL)
        return DFS_ENOMEM;
    a->gateway = g;
    a->options = o;
    a->done = done;
    a->arg = arg;
    addr_join(bytes_str(addr_text_is_any(o->ip_bind) ? o->ip : o->ip_bind), o->port, address);
    snprintf(a->url, sizeof a->url, "%s://%s", o->cert_file[0] != '\0' ? "https" : "http", address);
    int rc = o->admin_id == NULL ? prepare_file(a) : 0;
    if (rc != 0) {
        admin_key_free(a);
        return rc;
    }
    loop_timer_init(&a->retry, g->loop, read_cluster, a);
    loop_timer_set(&a->retry, 0);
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
    background_call_cancel(&a->call);
    loop_timer_release(&a->retry);
    sodium_memzero(&a->generated, sizeof a->generated);
    free(a);
}
