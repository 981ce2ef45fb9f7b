/* Keys and volume ids, persisted ahead of use. */
#include "master/sequencer.h"

#include <inttypes.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "master/state_file.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"

struct state {
    char cluster_id[SEQUENCER_ID_BYTES + 1];
    uint64_t key_ceiling; /* keys below it may be in use */
    uint32_t max_volume_id;
    uint32_t servers; /* volume servers that were up at last */
    bool unsure;      /* a state before was damaged or lost: ids beyond these may have been given out */
    bool open;        /* the cluster's id may change still: no server keeps it, and no volume was made */
};

struct sequencer {
    struct loop *loop;
    struct work_pool *pool;
    char dir[PATH_MAX], path[PATH_MAX];
    char cluster_key[CLUSTER_KEY_BYTES + 1];
    int lock_fd;

    uint64_t next_key;
    uint64_t seen_key; /* the greatest that a server has reported */
    struct state wanted, written, writing;
    bool busy; /* `work` is under way, with a copy of `writing` */
    bool stopped;
    bool far_told;
    struct work work;
    int work_rc;
    /* for the next write; for the one under way; whose write has ended, being called */
    struct sequencer_waiter *waiting, *in_write, *answered;
    char trouble[SEQUENCER_TROUBLE_MAX];
    int failed_rc;         /* of the last write; 0 = it went well */
    uint64_t failed_ns;
};

static bool state_covers(const struct state *have, const struct state *want)
{
    return have->key_ceiling >= want->key_ceiling && have->max_volume_id >= want->max_volume_id &&
           have->servers == want->servers && have->unsure == want->unsure && have->open == want->open &&
           strcmp(have->cluster_id, want->cluster_id) == 0;
}

static int write_state(struct sequencer *s, const struct state *st)
{
    char text[512];
    int n = snprintf(text, sizeof text,
                     "{\"format\": 1, \"cluster_id\": \"%s\", \"key_ceiling\": \"%" PRIu64 "\", \"max_volume_id\": %" PRIu32
                     ", \"servers\": %" PRIu32 ", \"cluster_key\": \"%s\"%s%s}\n",
                     st->cluster_id, st->key_ceiling, st->max_volume_id, st->servers, s->cluster_key,
                     st->unsure ? ", \"unsure\": true" : "", st->open ? ", \"open\": true" : "");

    return state_file_replace(s->dir, s->path, text, (size_t)n);
}

static void run_write(struct work *w)
{
    struct sequencer *s = CONTAINER_OF(w, struct sequencer, work);

    s->work_rc = write_state(s, &s->writing);
}

static void start_write(struct sequencer *s)
{
    if (s->busy || s->stopped || (s->waiting == NULL && state_covers(&s->written, &s->wanted)))
        return;
    s->busy = true;
    s->writing = s->wanted;
    s->in_write = s->waiting;
    s->waiting = NULL;
    work_submit(s->pool, &s->work);
}

static void append(struct sequencer_waiter **list, struct sequencer_waiter *w)
{
    while (*list != NULL)
        list = &(*list)->next;
    *list = w;
}

static void answer_all(struct sequencer *s, struct sequencer_waiter *list, int rc)
{
    struct sequencer_waiter *w;

    append(&s->answered, list);
    while ((w = s->answered) != NULL) {
        s->answered = w->next;
        w->fn(w, rc);
    }
}

/* How a write ended, for those who ask later. */
static void note_write(struct sequencer *s, const struct state *st, int rc)
{
    s->failed_rc = rc;
    if (rc == 0) {
        CHECK(st->key_ceiling >= s->written.key_ceiling && st->max_volume_id >= s->written.max_volume_id);
        s->written = *st;
        s->trouble[0] = '\0';
        return;
    }
    /* Nothing beyond `written` is used, so the next demand simply tries again. */
    s->failed_ns = clock_mono_ns();
    snprintf(s->trouble, sizeof s->trouble, "cannot write the state '%.*s': %s", SEQUENCER_TROUBLE_MAX - 96, s->path,
             dfs_err_text(rc));
    log_error("%s", s->trouble);
}

static bool failed_just_now(const struct sequencer *s)
{
    return s->failed_rc != 0 && clock_mono_ns() - s->failed_ns < SEQUENCER_RETRY_MS * 1000000ull;
}

static void on_written(struct work *w)
{
    struct sequencer *s = CONTAINER_OF(w, struct sequencer, work);
    struct sequencer_waiter *list = s->in_write;
    int rc = s->work_rc;

    s->busy = false;
    s->in_write = NULL;
    note_write(s, &s->writing, rc);
    answer_all(s, list, rc);
    /* Whoever began to wait while a write failed gets a try of its own. */
    if (rc == 0 || s->waiting != NULL)
        start_write(s);
}

static int parse_state(struct sequencer *s, const json_t *root)
{
    const char *id, *ceiling, *key;
    json_int_t format, volume, servers;
    char *end;

    format = json_integer_value(json_object_get(root, "format"));
    id = json_string_value(json_object_get(root, "cluster_id"));
    ceiling = json_string_value(json_object_get(root, "key_ceiling"));
    volume = json_integer_value(json_object_get(root, "max_volume_id"));
    servers = json_integer_value(json_object_get(root, "servers"));
    if (format != 1 || id == NULL || strlen(id) != SEQUENCER_ID_BYTES || ceiling == NULL || ceiling[0] < '0' ||
        ceiling[0] > '9' || volume < 0 || volume > UINT32_MAX)
        return DFS_ECORRUPT;
    s->written.key_ceiling = strtoull(ceiling, &end, 10);
    if (*end != '\0' || s->written.key_ceiling == 0)
        return DFS_ECORRUPT;
    s->written.max_volume_id = (uint32_t)volume;
    s->written.servers = servers > 0 && servers < UINT32_MAX ? (uint32_t)servers : 0;
    s->written.unsure = json_is_true(json_object_get(root, "unsure"));
    s->written.open = json_is_true(json_object_get(root, "open"));
    memcpy(s->written.cluster_id, id, SEQUENCER_ID_BYTES);
    key = json_string_value(json_object_get(root, "cluster_key"));
    if (key != NULL && cluster_key_is_text(key))
        memcpy(s->cluster_key, key, sizeof s->cluster_key);
    return 0;
}

static uint64_t key_by_clock(void)
{
    const uint64_t year_2024_s = 1704067200, now_s = clock_wall_s();

    return 1 + SEQUENCER_KEY_SKIP + (now_s > year_2024_s ? (now_s - year_2024_s) * SEQUENCER_KEYS_A_SECOND : 0);
}

/* Nobody knows what was handed out.  This may happen at night, with no operator there: the master has to work all the same, and to
 * hand nothing out twice. */
static void begin_again(struct sequencer *s)
{
    s->written = (struct state){.key_ceiling = key_by_clock(),
                                .max_volume_id = SEQUENCER_VOLUME_SKIP,
                                .servers = SEQUENCER_SERVERS_UNKNOWN,
                                .unsure = true,
                                .open = true};
    uuid_new(s->written.cluster_id);
}

#define CARE "file ids go on at %" PRIu64 ", volume ids %u behind the greatest that volume servers report, and new volumes wait " \
             "for 15 s, so that all servers can be heard"

/* Empty, zeros, or cut: what a crash of the system leaves of a file. */
static void begin_after_damage(struct sequencer *s)
{
    char as[sizeof s->path + 16];
    int rc;

    snprintf(as, sizeof as, "%s.damaged", s->path);
    rc = state_file_keep(s->path, as);
    begin_again(s);
    log_warning("the master's state '%s' is damaged; %s%s%s.  A new one begins: " CARE, s->path,
                rc == 0 ? "it is kept as '" : "it could not be kept: ", rc == 0 ? as : dfs_err_text(rc), rc == 0 ? "'" : "",
                s->written.key_ceiling, SEQUENCER_VOLUME_SKIP);
}

static void begin_without_state(struct sequencer *s)
{
    if (!state_folder_used(s->lock_fd)) {
        s->written = (struct state){.key_ceiling = 1, .open = true};
        uuid_new(s->written.cluster_id);
        return;
    }
    begin_again(s);
    log_warning("a master ran in '%s' before, and its state is gone.  A new one begins: " CARE, s->dir, s->written.key_ceiling,
                SEQUENCER_VOLUME_SKIP);
}

static int take_state(struct sequencer *s, const char *text)
{
    json_t *root = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    int rc = root != NULL ? parse_state(s, root) : 0;

    if (root == NULL)
        begin_after_damage(s);
    json_decref(root);
    return rc;
}

/* By a block, but never down, and never past the end. */
static void raise_ceiling(struct sequencer *s, uint64_t at_least)
{
    uint64_t base = s->wanted.key_ceiling > at_least ? s->wanted.key_ceiling : at_least;

    if (base < SEQUENCER_KEY_END - SEQUENCER_BLOCK)
        base += SEQUENCER_BLOCK;
    else if (base < SEQUENCER_KEY_END)
        base = SEQUENCER_KEY_END;
    s->wanted.key_ceiling = base;
}

static int read_or_make(struct sequencer *s)
{
    char *text = NULL;
    int rc = state_file_read(s->path, &text);

    cluster_key_make(s->cluster_key); /* unless the state has one */
    if (rc == 0)
        rc = take_state(s, text);
    free(text);
    if (rc == DFS_ENOTFOUND) {
        begin_without_state(s);
        rc = 0;
    }
    if (rc != 0)
        return rc;
    /* Keys start at the old ceiling; the new one is on the disk before the first is handed out. */
    s->next_key = s->written.key_ceiling;
    s->wanted = s->written;
    raise_ceiling(s, 0);
    rc = write_state(s, &s->wanted);
    note_write(s, &s->wanted, rc);
    if (rc == 0)
        state_folder_mark_used(s->lock_fd);
    if (rc != DFS_ENOSPC && rc != DFS_EIO)
        return rc;
    /* A disk in trouble does not stop the start: what there is can be found and read, and no key is handed out. */
    log_warning("file ids are refused until the master's state can be written: keys start at %" PRIu64, s->next_key);
    return 0;
}

int sequencer_open(const char *dir, struct loop *loop, struct work_pool *pool, struct sequencer **out)
{
    struct sequencer *s = calloc(1, sizeof *s);
    int rc = DFS_EINVAL;

    if (s == NULL)
        return DFS_ENOMEM;
    s->lock_fd = -1;
    s->loop = loop;
    s->pool = pool;
    s->work.loop = loop;
    s->work.privileged = true;
    s->work.run = run_write;
    s->work.done = on_written;
    if (snprintf(s->dir, sizeof s->dir, "%s", dir) >= (int)sizeof s->dir ||
        snprintf(s->path, sizeof s->path, "%s/state", dir) >= (int)sizeof s->path)
        goto fail;
    rc = state_folder_lock(dir, &s->lock_fd);
    if (rc != 0)
        goto fail;
    rc = read_or_make(s);
    if (rc != 0) {
        log_error("cannot use the master's state '%s': %s; it is left as it is.  If it is not another version's, move it away: ids "
                  "then go on behind those that volume servers report", s->path, dfs_err_text(rc));
        goto fail;
    }
    *out = s;
    return 0;
fail:
    sequencer_free(s);
    return rc;
}

void sequencer_free(struct sequencer *s)
{
    if (s == NULL)
        return;
    if (s->lock_fd != -1)
        close(s->lock_fd);
    free(s);
}

int sequencer_keys(struct sequencer *s, uint64_t count, uint64_t *first)
{
    uint64_t left;

    if (count > SEQUENCER_COUNT_MAX)
        return DFS_ETOOBIG;
    if (s->stopped)
        return DFS_ECANCELLED;
    if (count == 0 || s->next_key > SEQUENCER_KEY_END - count)
        return count == 0 ? DFS_EINVAL : DFS_ENOSPC;
    if (s->next_key + count > s->written.key_ceiling) {
        if (failed_just_now(s))
            return DFS_EUNAVAILABLE;
        if (s->wanted.key_ceiling < s->next_key + count)
            raise_ceiling(s, s->next_key + count);
        start_write(s);
        return DFS_EAGAIN;
    }
    *first = s->next_key;
    s->next_key += count;
    left = s->written.key_ceiling - s->next_key;
    if (left < SEQUENCER_BLOCK / 2 && s->wanted.key_ceiling - s->next_key < SEQUENCER_BLOCK) {
        raise_ceiling(s, 0);
        start_write(s);
    }
    return 0;
}

void sequencer_wait(struct sequencer *s, struct sequencer_waiter *w)
{
    w->next = NULL;
    append(&s->waiting, w);
    start_write(s);
}

static bool take_out(struct sequencer_waiter **list, struct sequencer_waiter *w)
{
    for (; *list != NULL; list = &(*list)->next) {
        if (*list == w) {
            *list = w->next;
            return true;
        }
    }
    return false;
}

void sequencer_unwait(struct sequencer *s, struct sequencer_waiter *w)
{
    if (!take_out(&s->waiting, w) && !take_out(&s->in_write, w))
        take_out(&s->answered, w);
}

void sequencer_stop(struct sequencer *s)
{
    struct sequencer_waiter *list = s->in_write;

    s->stopped = true;
    append(&list, s->waiting);
    s->in_write = s->waiting = NULL;
    answer_all(s, list, DFS_ECANCELLED);
}

uint32_t sequencer_volume_id(struct sequencer *s, struct sequencer_waiter *w)
{
    if (s->wanted.max_volume_id == UINT32_MAX || s->stopped)
        return 0;
    s->wanted.max_volume_id++;
    s->wanted.open = false;
    sequencer_wait(s, w);
    return s->wanted.max_volume_id;
}

/* Keys go on at `next`, and none below it is handed out any more. */
static void skip_to_key(struct sequencer *s, uint64_t next)
{
    s->next_key = next;
    if (s->wanted.key_ceiling < s->next_key + SEQUENCER_BLOCK / 2) {
        raise_ceiling(s, s->next_key);
        start_write(s);
    }
}

void sequencer_saw_key(struct sequencer *s, uint64_t key)
{
    if (key >= SEQUENCER_KEY_END)
        return;
    if (key > s->seen_key)
        s->seen_key = key;
    if (key >= s->next_key)
        skip_to_key(s, key + 1 + (key < SEQUENCER_KEY_END - 2 * SEQUENCER_KEY_SKIP ? SEQUENCER_KEY_SKIP : 0));
}

bool sequencer_key_overtaken(const struct sequencer *s, uint64_t key)
{
    return key <= s->seen_key;
}

bool sequencer_missed_volume(const struct sequencer *s, uint32_t volume_id)
{
    return volume_id > s->wanted.max_volume_id && volume_id - s->wanted.max_volume_id <= SEQUENCER_VOLUME_LEAP;
}

void sequencer_saw_volume(struct sequencer *s, uint32_t volume_id)
{
    if (volume_id <= s->wanted.max_volume_id)
        return;
    if (!sequencer_missed_volume(s, volume_id)) {
        if (!s->far_told)
            log_warning("volume %" PRIu32 " is far beyond %" PRIu32 ", the greatest id so far: it is served, and new volumes go on "
                        "from there as before; others like it are not named", volume_id, s->wanted.max_volume_id);
        s->far_told = true;
        return;
    }
    s->wanted.max_volume_id = volume_id;
    if (s->wanted.unsure && volume_id < UINT32_MAX - SEQUENCER_VOLUME_SKIP)
        s->wanted.max_volume_id += SEQUENCER_VOLUME_SKIP;
    start_write(s);
}

bool sequencer_doubt(struct sequencer *s, uint32_t known_volume_id)
{
    struct state *w = &s->wanted;
    uint64_t key = key_by_clock();

    if (sequencer_missed_volume(s, known_volume_id))
        w->max_volume_id = known_volume_id;
    else if (w->unsure)
        return false;
    w->unsure = true;
    w->servers = SEQUENCER_SERVERS_UNKNOWN;
    if (w->max_volume_id < UINT32_MAX - SEQUENCER_VOLUME_SKIP)
        w->max_volume_id += SEQUENCER_VOLUME_SKIP;
    if (key > s->next_key) {
        s->seen_key = s->seen_key > key - 1 ? s->seen_key : key - 1;
        skip_to_key(s, key);
    }
    start_write(s);
    log_warning("volume servers know more of the cluster than the master's state '%s': it is new (folders of SeaweedFS are taken "
                "over), or was lost, or is an old one.  So that nothing is given out twice, " CARE, s->path, s->next_key,
                SEQUENCER_VOLUME_SKIP);
    return true;
}

bool sequencer_join(struct sequencer *s, const char *cluster_id)
{
    bool ours = strcmp(s->wanted.cluster_id, cluster_id) == 0;

    if (!s->wanted.open)
        return ours;
    /* It comes from a server, and goes into our state between quotes. */
    if (!uuid_is_text(bytes_str(cluster_id)))
        return false;
    if (!ours)
        log_info("this is the master of cluster %s, as a volume server has it", cluster_id);
    memcpy(s->wanted.cluster_id, cluster_id, SEQUENCER_ID_BYTES + 1);
    sequencer_settle(s);
    return true;
}

void sequencer_settle(struct sequencer *s)
{
    s->wanted.open = false;
    start_write(s);
}

bool sequencer_settled(const struct sequencer *s)
{
    return !s->wanted.open && !s->written.open;
}

uint32_t sequencer_told_volume_id(const struct sequencer *s)
{
    return s->written.max_volume_id;
}

void sequencer_set_servers(struct sequencer *s, uint32_t servers)
{
    if (servers == s->wanted.servers)
        return;
    s->wanted.servers = servers;
    start_write(s);
}

uint32_t sequencer_servers(const struct sequencer *s)
{
    return s->wanted.servers;
}

uint32_t sequencer_max_volume_id(const struct sequencer *s)
{
    return s->wanted.max_volume_id;
}

const char *sequencer_cluster_key(const struct sequencer *s)
{
    return s->cluster_key;
}

const char *sequencer_cluster_id(const struct sequencer *s)
{
    return s->wanted.cluster_id;
}

const char *sequencer_trouble(const struct sequencer *s)
{
    return s->trouble;
}
