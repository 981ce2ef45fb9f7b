/* Keys and volume ids, persisted ahead of use. */
#include "master/base/sequencer.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/sys/loop.h"

/* No log gets so far: a server that says so must not use the terms up. */
#define TERM_END (1ull << 62)

struct sequencer {
    struct raft_cluster *group;
    const struct fsm_ids *written;
    struct fsm_ids wanted; /* while it leads */
    enum { FOLLOWS, LEADS, STOPPED } role;
    enum { IDLE, WRITING, PAUSING } writer;
    struct loop_timer timer; /* ends the pause */

    uint64_t next_key;
    uint64_t seen_key; /* the greatest that a server has reported */
    bool far_told;
    /* for the next write; for the one under way; whose write has ended, being called */
    struct sequencer_waiter *waiting, *in_write, *answered;
    char trouble[RAFT_TEXT_MAX];
};

static const struct fsm_ids *latest(const struct sequencer *s)
{
    return s->role == LEADS ? &s->wanted : s->written;
}

/* ---- writing ---- */

static bool covers(const struct fsm_ids *have, const struct fsm_ids *want)
{
    return have->key_high_water >= want->key_high_water && have->max_volume_id >= want->max_volume_id &&
           have->term_base >= want->term_base && have->servers == want->servers && have->unconfirmed == want->unconfirmed &&
           have->open == want->open && strcmp(have->cluster_id, want->cluster_id) == 0;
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

static void answer_write(struct sequencer *s, int rc)
{
    struct sequencer_waiter *list = s->in_write;

    s->in_write = NULL;
    answer_all(s, list, rc);
}

static void answer_everybody(struct sequencer *s, int rc)
{
    append(&s->in_write, s->waiting);
    s->waiting = NULL;
    answer_write(s, rc);
}

/* Nothing beyond `written` is used, so the next write simply tries again. */
static void pause_writing(struct sequencer *s, const char *why)
{
    s->writer = PAUSING;
    snprintf(s->trouble, sizeof s->trouble, "%s", why);
    loop_timer_set(&s->timer, SEQUENCER_RETRY_MS);
}

static raft_done_fn on_written;

/* Who waits on a master that does not lead is refused by the group. */
static void start_write(struct sequencer *s)
{
    if (s->writer != IDLE || s->role == STOPPED || (s->waiting == NULL && covers(s->written, latest(s))))
        return;
    s->writer = WRITING;
    s->in_write = s->waiting;
    s->waiting = NULL;
    if (raft_cluster_propose(s->group, &(struct entry){.op = ENTRY_KEYS, .ids = *latest(s)}, on_written, s) != 0)
        pause_writing(s, dfs_err_text(DFS_ENOMEM));
}

static void on_written(void *arg, int rc, const char *why)
{
    struct sequencer *s = arg;

    s->writer = IDLE;
    s->trouble[0] = '\0';
    if (rc != 0 && rc != DFS_ESTALE && s->role == LEADS) {
        pause_writing(s, why);
        answer_everybody(s, rc);
        return;
    }
    answer_write(s, rc);
    start_write(s);
}

static void on_pause_over(void *arg)
{
    struct sequencer *s = arg;

    answer_write(s, DFS_ENOMEM); /* a write that could not be begun */
    s->writer = IDLE;
    if (covers(s->written, latest(s))) /* the one that failed has taken effect after all */
        s->trouble[0] = '\0';
    start_write(s);
}

/* By a block, but never down, and never past the end. */
static void raise_high_water(struct sequencer *s, uint64_t at_least)
{
    uint64_t base = s->wanted.key_high_water > at_least ? s->wanted.key_high_water : at_least;

    if (base < SEQUENCER_KEY_END - SEQUENCER_BLOCK)
        base += SEQUENCER_BLOCK;
    else if (base < SEQUENCER_KEY_END)
        base = SEQUENCER_KEY_END;
    s->wanted.key_high_water = base;
}

/* ---- start, leadership, end ---- */

int sequencer_new(struct raft_cluster *group, struct loop *loop, struct sequencer **out)
{
    struct sequencer *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->group = group;
    s->written = &raft_cluster_fsm(group)->ids;
    loop_timer_init(&s->timer, loop, on_pause_over, s);
    *out = s;
    return 0;
}

void sequencer_free(struct sequencer *s)
{
    if (s == NULL)
        return;
    loop_timer_release(&s->timer);
    free(s);
}

void sequencer_lead(struct sequencer *s)
{
    CHECK(s->role == FOLLOWS);
    s->role = LEADS;
    s->wanted = *s->written;
    /* Keys start at the old ceiling; the new one is on the disk before the first is handed out. */
    s->next_key = s->wanted.key_high_water;
    raise_high_water(s, 0);
    sequencer_saw_key(s, s->seen_key);
    start_write(s);
}

void sequencer_follow(struct sequencer *s)
{
    CHECK(s->role == LEADS);
    s->role = FOLLOWS;
    answer_everybody(s, DFS_ESTALE);
}

void sequencer_stop(struct sequencer *s)
{
    s->role = STOPPED;
    answer_everybody(s, DFS_ECANCELLED);
}

/* ---- handing out ---- */

int sequencer_keys(struct sequencer *s, uint64_t count, uint64_t *first)
{
    uint64_t left;

    if (count > SEQUENCER_COUNT_MAX)
        return DFS_ETOOBIG;
    if (s->role != LEADS)
        return s->role == STOPPED ? DFS_ECANCELLED : DFS_ESTALE;
    if (count == 0 || s->next_key > SEQUENCER_KEY_END - count)
        return count == 0 ? DFS_EINVAL : DFS_ENOSPC;
    if (s->next_key + count > s->written->key_high_water) {
        if (s->writer == PAUSING)
            return DFS_EUNAVAILABLE;
        if (s->wanted.key_high_water < s->next_key + count)
            raise_high_water(s, s->next_key + count);
        start_write(s);
        return DFS_EAGAIN;
    }
    *first = s->next_key;
    s->next_key += count;
    left = s->written->key_high_water - s->next_key;
    if (left < SEQUENCER_BLOCK / 2 && s->wanted.key_high_water - s->next_key < SEQUENCER_BLOCK) {
        raise_high_water(s, 0);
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

uint32_t sequencer_volume_id(struct sequencer *s, struct sequencer_waiter *w)
{
    if (s->wanted.max_volume_id == UINT32_MAX || s->role != LEADS)
        return 0;
    s->wanted.max_volume_id++;
    s->wanted.open = false;
    sequencer_wait(s, w);
    return s->wanted.max_volume_id;
}

/* ---- what servers report ---- */

/* Keys go on at `next`, and none below it is handed out any more. */
static void skip_to_key(struct sequencer *s, uint64_t next)
{
    s->next_key = next;
    if (s->wanted.key_high_water < s->next_key + SEQUENCER_BLOCK / 2) {
        raise_high_water(s, s->next_key);
        start_write(s);
    }
}

void sequencer_saw_key(struct sequencer *s, uint64_t key)
{
    if (key >= SEQUENCER_KEY_END)
        return;
    if (key > s->seen_key)
        s->seen_key = key;
    if (s->role == LEADS && key >= s->next_key)
        skip_to_key(s, key + 1 + (key < SEQUENCER_KEY_END - 2 * MARGIN_KEY_SKIP ? MARGIN_KEY_SKIP : 0));
}

bool sequencer_key_overtaken(const struct sequencer *s, uint64_t key)
{
    return key <= s->seen_key;
}

bool sequencer_missed_volume(const struct sequencer *s, uint32_t volume_id)
{
    return s->role == LEADS && volume_id > s->wanted.max_volume_id && volume_id - s->wanted.max_volume_id <= SEQUENCER_VOLUME_LEAP;
}

void sequencer_saw_volume(struct sequencer *s, uint32_t volume_id)
{
    if (s->role != LEADS || volume_id <= s->wanted.max_volume_id)
        return;
    if (!sequencer_missed_volume(s, volume_id)) {
        if (!s->far_told)
            log_warning("volume id %" PRIu32 " is far above %" PRIu32
                        ", the highest so far: the volume is served, but new ids continue from the lower one; further such volumes "
                        "are not logged",
                        volume_id, s->wanted.max_volume_id);
        s->far_told = true;
        return;
    }
    s->wanted.max_volume_id = volume_id;
    if (s->wanted.unconfirmed && volume_id < UINT32_MAX - MARGIN_VOLUME_SKIP)
        s->wanted.max_volume_id += MARGIN_VOLUME_SKIP;
    start_write(s);
}

bool sequencer_doubt(struct sequencer *s, uint32_t known_volume_id)
{
    if (sequencer_missed_volume(s, known_volume_id))
        s->wanted.max_volume_id = known_volume_id;
    else if (s->role != LEADS || s->wanted.unconfirmed)
        return false;
    safety_margin_apply(&s->wanted);
    s->seen_key = s->wanted.key_high_water - 1;
    skip_to_key(s, s->wanted.key_high_water);
    log_warning("volume servers know more of the cluster than the master's state does: the state is new (SeaweedFS directories are "
                "being taken over), lost or outdated.  So that no id is assigned twice, " MARGIN_TEXT,
                s->next_key);
    return true;
}

bool sequencer_is_unconfirmed(const struct sequencer *s)
{
    return latest(s)->unconfirmed;
}

uint64_t sequencer_term(const struct sequencer *s)
{
    return s->written->term_base + raft_view(s->group)->term;
}

void sequencer_saw_term(struct sequencer *s, uint64_t term)
{
    uint64_t of_log = raft_view(s->group)->term;

    if (s->role != LEADS || term >= TERM_END || term <= s->wanted.term_base + of_log)
        return;
    s->wanted.term_base = term + 1 - of_log;
    start_write(s);
}

/* ---- which cluster this is ---- */

bool sequencer_join(struct sequencer *s, const char *cluster_id)
{
    const struct fsm_ids *ids = latest(s);
    bool ours = strcmp(ids->cluster_id, cluster_id) == 0;

    if (!ids->open && ids->cluster_id[0] != '\0')
        return ours || uuid_succeeds(ids->cluster_id, cluster_id);
    /* It comes from a server, and goes into our state between quotes. */
    if (!uuid_is_text(bytes_str(cluster_id)))
        return false;
    if (s->role != LEADS)
        return true;
    if (!ours)
        log_info("this master adopts cluster id %s from a volume server", cluster_id);
    memcpy(s->wanted.cluster_id, cluster_id, UUID_BYTES + 1);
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
    return !latest(s)->open && !s->written->open && s->written->cluster_id[0] != '\0';
}

uint32_t sequencer_told_volume_id(const struct sequencer *s)
{
    return s->written->max_volume_id;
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
    return latest(s)->servers;
}

uint32_t sequencer_max_volume_id(const struct sequencer *s)
{
    return latest(s)->max_volume_id;
}

const char *sequencer_cluster_key(const struct sequencer *s)
{
    return s->written->cluster_key;
}

const char *sequencer_cluster_id(const struct sequencer *s)
{
    return latest(s)->cluster_id;
}

const char *sequencer_trouble(const struct sequencer *s)
{
    return s->trouble;
}
