/* `dfs benchmark s3`: runs phases of PUT, GET, list, delete or a mix against an S3 endpoint.  All phases take their operations from
 * the source of `dfs benchmark mix`, which knows the objects that exist. */
#include "bench/mode.h"

#include <inttypes.h>
#include <stdlib.h>

#include "bench/load/load_s3.h"
#include "bench/mix/mix_report.h"
#include "bench/mix/mix_source.h"
#include "bench/mode_run.h"
#include "bench/report/live.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/address_forms.h"
#include "net/client/master_start.h"
#include "net/http/http_parse.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"

#define MODE "s3"
#define PHASES_MAX 16
#define LIST_START_TRIES 16u
#define PLAIN_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum phase { PUT, GET, LIST, MIX, DELETE, PHASES, VERSIONS = PHASES };

static const struct {
    const char *name;
    uint32_t shares[3]; /* read, write, delete */
} phases[PHASES + 1] = {
    [PUT] = {"put", {0, 1, 0}}, [GET] = {"get", {1, 0, 0}}, [LIST] = {"list", {0}}, [MIX] = {"mix", {0}},
    [DELETE] = {"delete", {0, 0, 1}}, [VERSIONS] = {"versions", {0}}, /* only the cleanup has that one */
};

/* One that the run has added to a bucket with versioning, perhaps as a delete marker. */
struct version {
    uint64_t number;
    char *id;
};

struct s3_benchmark {
    const struct mode_options *o;
    enum phase order[PHASES_MAX], phase;
    int phase_count;
    uint32_t mix_shares[3];
    struct load_s3 endpoint;
    struct sizes sizes;
    struct mix_source objects;
    struct load_source inner; /* that of `objects` */
    struct version *versions;
    size_t version_count, version_cap, versions_begun, versions_deleted;
    struct mode_run run;
    struct load *load;
    struct live live;
};

/* ---- preparing ---- */

static int read_phases(struct s3_benchmark *b, int argc, char **argv)
{
    for (; argc == 0 && b->phase_count < PHASES; b->phase_count++)
        b->order[b->phase_count] = (enum phase)b->phase_count;
    if (argc > PHASES_MAX)
        return mode_complain(MODE, "a run has at most %d phases", PHASES_MAX);
    for (; b->phase_count < argc; b->phase_count++) {
        enum phase p = PUT;

        while (p < PHASES && strcmp(phases[p].name, argv[b->phase_count]) != 0)
            p++;
        if (p == PHASES)
            return mode_complain(MODE, "'%.100s' is not a phase: use put, get, list, mix or delete", argv[b->phase_count]);
        b->order[b->phase_count] = p;
    }
    if (b->order[0] != PUT && b->o->max_objects == 0)
        return mode_complain(MODE, "begin with put, or give -n the number of objects that a run with -no-cleanup has left");
    if (!mix_parse_shares(b->o->shares, b->mix_shares))
        return mode_complain(MODE, "-mix '%s' is not of the form read:write:delete, such as 70:25:5", b->o->shares);
    return 0;
}

static bool is_plain(const char *text)
{
    size_t n = strspn(text, PLAIN_CHARACTERS);

    return text[n] == '\0' && n < LOAD_S3_TEXT_MAX;
}

static int add_endpoint(struct bytes url, void *arg)
{
    struct s3_benchmark *b = arg;
    bool is_https = mode_s3_uses_https(b->o);
    bool has_scheme = bytes_has_iprefix(url, bytes_str(is_https ? "https://" : "http://"));
    uint16_t port_of_scheme = is_https ? 443 : 80;
    char address[ADDR_TEXT_MAX];
    struct addr addr;

    if (b->endpoint.addr_count == LOAD_S3_ENDPOINTS_MAX)
        return mode_complain(MODE, "-endpoint takes at most %u URLs", LOAD_S3_ENDPOINTS_MAX);
    if (!has_scheme && (is_https || memmem(url.p, url.n, "://", strlen("://")) != NULL))
        return mode_complain(MODE, "-endpoint '%.*s' must begin with http:// or https://, the same for all URLs",
                             BYTES_SHOWN(url, 100));
    if (!address_complete(url, has_scheme ? port_of_scheme : DEFAULT_S3_PORT, address) ||
        addr_parse(bytes_str(address), &addr) != 0)
        return mode_complain(MODE, "-endpoint '%.*s' is not of the form http://host:port", BYTES_SHOWN(url, 100));
    if (addr_look_up(&addr) != 0)
        return mode_complain(MODE, "cannot resolve the host of -endpoint '%.*s'", BYTES_SHOWN(url, 100));
    addr.role = ADDR_OF_S3;
    b->endpoint.addrs[b->endpoint.addr_count++] = addr;
    return 0;
}

static int read_endpoints(struct s3_benchmark *b)
{
    if (addr_list_each(bytes_str(b->o->s3_endpoint), add_endpoint, b) != 0)
        return 1;
    if (b->endpoint.addr_count == 0)
        return mode_complain(MODE, "-endpoint needs a URL such as http://host:port");
    if (b->o->slots < b->endpoint.addr_count)
        return mode_complain(MODE, "%u endpoints need at least as many requests at once", b->endpoint.addr_count);
    return 0;
}

static int read_settings(struct s3_benchmark *b)
{
    struct load_s3 *e = &b->endpoint;

    e->region = b->o->s3_region;
    e->bucket = b->o->s3_bucket;
    e->prefix = b->o->s3_prefix;
    e->last_number = b->o->s3_first - 1;
    e->key_id = getenv("AWS_ACCESS_KEY_ID");
    e->secret = getenv("AWS_SECRET_ACCESS_KEY");
    if (e->key_id == NULL || e->secret == NULL || !http_is_token(bytes_str(e->key_id)) || strlen(e->key_id) >= LOAD_S3_TEXT_MAX ||
        strlen(e->secret) >= LOAD_S3_TEXT_MAX)
        return mode_complain(MODE, "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to the endpoint's access key");
    if (!is_plain(e->region) || !is_plain(e->bucket) || !is_plain(e->prefix) || e->bucket[0] == '\0')
        return mode_complain(MODE, "-region, -bucket and -prefix take up to %u letters, digits, dots, hyphens and underscores",
                             LOAD_S3_TEXT_MAX - 1);
    if (b->o->s3_runtime_ms == 0)
        return mode_complain(MODE, "-runtime must be above 0");
    return read_endpoints(b);
}

static enum load_next next_creation(void *, uint32_t, struct load_op *op)
{
    *op = (struct load_op){.kind = LOAD_OVERWRITE, .target = LOAD_S3_BUCKET};
    return LOAD_DO;
}

static int create_bucket(struct s3_benchmark *b)
{
    const struct load_plan plan = {.source.next = next_creation, .count = 1};
    struct load_result result;
    int rc = load_run(b->load, &plan, &result);

    if (rc != 0)
        return mode_complain(MODE, "cannot begin: %s", dfs_err_text(rc));
    if (load_result_failed(&result) != 0)
        rc = mode_complain(MODE, "%s: %s", b->o->s3_endpoint, result.first_error);
    load_result_release(&result);
    return rc;
}

/* Tells the source about the objects of an earlier run. */
static void adopt_objects(struct s3_benchmark *b)
{
    struct load_op op = {.kind = LOAD_WRITE, .size_bytes = b->o->s3_object_bytes};

    while (b->objects.live_count < b->o->max_objects && b->objects.rc == 0) {
        op.fid.key = ++b->endpoint.last_number;
        b->inner.done(b->inner.arg, 0, &op, 0, 0);
    }
}

static int prepare(struct s3_benchmark *b)
{
    struct run_meta *meta = &b->run.result.meta;
    char error[LOAD_ERROR_MAX];

    if (mode_run_init(&b->run, b->o, MODE) != 0)
        return mode_complain(MODE, "cannot start the random number generator");
    if (mode_run_open_files(&b->run) != 0)
        return 1;
    run_text_set(meta->server, sizeof meta->server, b->o->s3_endpoint);
    run_text_set(meta->collection, sizeof meta->collection, b->o->s3_bucket);
    meta->rate = b->o->rate;
    meta->object_bytes = b->o->s3_object_bytes;
    sizes_init(&b->sizes, b->o->s3_object_bytes, 0, b->o->s3_object_bytes);
    b->objects.sizes = &b->sizes;
    b->objects.dice.state = b->run.seed;
    b->inner = mix_load_source(&b->objects);
    if (b->order[0] != PUT)
        adopt_objects(b);

    struct load_options options = mode_load_options(&b->run, b->o->s3_object_bytes);
    options.masters = NULL;
    options.s3 = &b->endpoint;
    if (load_new(&options, &b->load, error) != 0)
        return mode_complain(MODE, "%s", error);
    char first_endpoint[ADDR_TEXT_MAX];

    addr_format(&b->endpoint.addrs[0], first_endpoint);
    server_await_port("an S3 gateway", first_endpoint, b->o->timeout_ms);
    return b->order[0] == PUT ? create_bucket(b) : 0;
}

/* ---- running ---- */

/* Begins a list at a random object, if possible at one that a full page follows. */
static void choose_list(struct s3_benchmark *b, struct load_op *op)
{
    struct mix_source *s = &b->objects;
    double last_start = (1 - 1.25 * LOAD_S3_PAGE / (double)s->live_count) * (double)UINT64_MAX;

    *op = (struct load_op){.kind = LOAD_READ, .target = LOAD_S3_LIST};
    for (uint32_t i = 0; i < LIST_START_TRIES && (i == 0 || (double)load_s3_hash(op->fid.key) > last_start); i++) {
        struct fid other = s->objects[s->live[dice_u64(&s->dice) % s->live_count]].fid;

        if (i == 0 || load_s3_hash(other.key) < load_s3_hash(op->fid.key))
            op->fid = other;
    }
}

static enum load_next next_operation(void *arg, uint32_t slot, struct load_op *op)
{
    struct s3_benchmark *b = arg;

    if (b->phase == VERSIONS) { /* the plan has their number */
        const struct version *v = &b->versions[b->versions_begun++];

        *op = (struct load_op){.kind = LOAD_DELETE, .fid.key = v->number, .version_id = v->id};
        return LOAD_DO;
    }
    if (b->objects.live_count == 0 && b->phase != PUT && b->phase != MIX)
        return LOAD_NO_MORE;
    if (b->phase != LIST)
        return b->inner.next(b->inner.arg, slot, op);
    choose_list(b, op);
    return LOAD_DO;
}

static void remember_version(struct s3_benchmark *b, const struct load_op *op)
{
    char *id = ARRAY_RESERVE(b->versions, b->version_cap, b->version_count + 1) ? strdup(op->version_id) : NULL;

    if (id != NULL)
        b->versions[b->version_count++] = (struct version){op->fid.key, id};
    else
        b->objects.rc = DFS_ENOMEM;
}

static void on_operation_done(void *arg, uint32_t slot, const struct load_op *op, int rc, uint64_t end_ns)
{
    struct s3_benchmark *b = arg;

    if (op->version_id != NULL)
        remember_version(b, op);
    if (b->phase == VERSIONS)
        b->versions_deleted += rc == 0;
    else if (b->phase != LIST)
        b->inner.done(b->inner.arg, slot, op, rc, end_ns);
}

static bool report_kind(struct s3_benchmark *b, const struct load_result *result, enum load_kind kind, double start_s)
{
    char name[RUN_TEXT_MAX];
    struct run_phase *added;

    if (result->kinds[kind].started == 0)
        return true;
    snprintf(name, sizeof name, b->phase == MIX ? "%s %s" : "%s", phases[b->phase].name, load_kind_name(kind));
    mix_kind_print(stdout, result, kind, name);
    if (mode_run_add(&b->run, result, kind, name, start_s, &added) != 0)
        return false;
    if (b->phase == MIX && kind != LOAD_READ)
        added->missed = 0; /* requests that were not begun have no kind */
    return true;
}

static bool report(struct s3_benchmark *b, const struct load_result *result, double start_s)
{
    struct run_resources *client = &b->run.result.resources;
    bool good = true;

    for (enum load_kind kind = LOAD_WRITE; kind < LOAD_KINDS; kind++)
        good = report_kind(b, result, kind, start_s) && good;
    if (b->o->rate > 0)
        mix_arrivals_print(stdout, result, b->o->rate);
    fflush(stdout);
    client->cpu_user_s += result->user_s;
    client->cpu_system_s += result->system_s;
    if (result->busiest_loop > client->client_cpu_share)
        client->client_cpu_share = result->busiest_loop;
    return good;
}

/* The cleanup is a delete phase that is not measured, has no time limit, and goes on after a first interrupt. */
static bool run_phase(struct s3_benchmark *b, enum phase phase, bool is_cleanup)
{
    const struct load_plan plan = {
        .source = {next_operation, on_operation_done, b},
        .seconds = is_cleanup || (phase == PUT && b->o->max_objects != 0) ? 0 : b->o->s3_runtime_ms / 1e3,
        .count = phase == PUT ? b->o->max_objects : phase == DELETE ? b->objects.live_count
               : phase == VERSIONS ? b->version_count : 0,
        .rate = is_cleanup ? 0 : b->o->rate,
        .cancelled = is_cleanup ? NULL : interrupt_came,
        .on_second = live_second,
        .arg = &b->live,
    };
    double start_s = (double)(clock_mono_ns() - b->run.begun_ns) / 1e9;
    struct load_result result;

    b->phase = phase;
    b->objects.zipf = phase == MIX ? b->o->zipf : 0;
    memcpy(b->objects.shares, phase == MIX ? b->mix_shares : phases[phase].shares, sizeof b->objects.shares);
    live_begin(&b->live, is_cleanup ? "cleanup" : phases[phase].name, plan.seconds, plan.count);
    mode_catch_interrupts(b->load);
    int rc = load_run(b->load, &plan, &result);
    mode_catch_interrupts(NULL);
    live_clear(&b->live);
    if (rc != 0)
        return mode_complain(MODE, "cannot begin: %s", dfs_err_text(rc)) == 0;

    bool good = (is_cleanup || report(b, &result, start_s)) && load_result_failed(&result) == 0 && b->objects.rc == 0;
    if (load_result_failed(&result) != 0)
        mode_complain(MODE, "%" PRIu64 " requests failed, the first: %s", load_result_failed(&result), result.first_error);
    if (b->objects.rc != 0)
        mode_complain(MODE, "cannot keep track of the objects: %s", dfs_err_text(b->objects.rc));
    load_result_release(&result);
    return good;
}

/* In a bucket with versioning, a delete only adds a marker.  So it then deletes each version by its id, and thus none of another
 * client's. */
static bool clean_up(struct s3_benchmark *b)
{
    bool cleans = b->order[0] == PUT && !b->o->no_cleanup;
    bool good = !cleans || b->objects.live_count == 0 || run_phase(b, DELETE, true);

    if (cleans && b->version_count != 0)
        good = run_phase(b, VERSIONS, true) && good;
    if (b->objects.live_count != 0)
        printf("%zu objects remain in s3://%s/%s\n", b->objects.live_count, b->o->s3_bucket, b->o->s3_prefix);
    if (b->versions_deleted != b->version_count)
        printf("The bucket has versioning, and keeps %zu versions and delete markers of this run%s\n",
               b->version_count - b->versions_deleted, b->order[0] != PUT ? ", beside the versions of the earlier one" : "");
    return good;
}

static bool run(struct s3_benchmark *b)
{
    struct run_resources *client = &b->run.result.resources;
    bool good = true;

    printf("dfs benchmark s3: %s, bucket %s, objects of %" PRIu64 " bytes, %u requests at once, seed %" PRIu64 "\n",
           b->o->s3_endpoint, b->o->s3_bucket, b->o->s3_object_bytes, b->o->slots, b->run.seed);
    b->run.result.meta.started_unix_s = clock_wall_s();
    b->run.begun_ns = clock_mono_ns();
    client->cpu_user_s = client->cpu_system_s = client->client_cpu_share = 0;
    for (int i = 0; i < b->phase_count && good && !interrupt_came(); i++)
        good = run_phase(b, b->order[i], false);
    printf("Client CPU:             %.0f%% of a core in its busiest thread, %.2f s in all\n", client->client_cpu_share * 100,
           client->cpu_user_s + client->cpu_system_s);
    fflush(stdout);
    mode_run_note_servers(&b->run, b->load);
    return clean_up(b) && good;
}

bool mode_s3_uses_https(const struct mode_options *o)
{
    return bytes_has_iprefix(bytes_str(o->s3_endpoint), BYTES_LIT("https://"));
}

int mode_s3(const struct mode_options *o, int argc, char **argv)
{
    struct s3_benchmark b = {.o = o};

    if (read_phases(&b, argc, argv) != 0 || read_settings(&b) != 0)
        return 2;
    int status = prepare(&b);
    if (status == 0)
        status = mode_run_finish(&b.run, run(&b));
    load_free(b.load);
    mix_source_release(&b.objects);
    for (size_t i = 0; i < b.version_count; i++)
        free(b.versions[i].id);
    free(b.versions);
    mode_run_release(&b.run);
    return status;
}
