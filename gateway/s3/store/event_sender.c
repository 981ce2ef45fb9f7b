/* Each queue has one transaction at a time, its *exchange*.  It removes the rows that are settled, and reads the next ones, which
 * are durable when it completes.  A change of the queue starts it from within its own transaction, so the two share a record, and
 * removing rows costs no flush.  Only a backlog, or a queue that has become idle, writes records of its own.
 *
 *   rows in the map --exchange--> `waiting`, of which 64 may be posted --response--> `settled` --exchange--> removed
 *
 * A response or an exchange moves things on at once.  Whatever waits for a time is polled by one timer. */
#include "gateway/s3/store/event_sender.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/journal/injected_bugs.h"
#include "gateway/s3/base/webhook.h"
#include "needle/array.h"
#include "needle/check.h"
#include "needle/order.h"
#include "net/health/s3_summary.h"
#include "net/sys/clock.h"

#define TICK_MS         250u
#define READ_AHEAD_ROWS 256u
#define TARGET_ROWS     4096u /* once the queues of a target have read so many, each reads only two ahead */
#define SETTLE_ROWS     256u  /* so many settled rows, or */
#define SETTLE_MS       1000u /* one of this age, are worth a record */
#define LOSS_QUIET_MS   2000u /* losses are reported once they have stopped for this long, or */
#define LOSS_REPORT_MS  60000u
#define REJECTED_MS     (UINT64_C(3600) * 1000)
#define STRIKES_MAX     10u /* an event that fails so often while others succeed counts as rejected */
#define LOAD_ROWS       256u
#define REWIND_ROWS     256u

enum outcome { DELIVERED, REJECTED, DROPPED };

struct row {
    TAILQ_ENTRY(row) link;
    struct event_place place;
    uint64_t time_ms, key_hash;
    struct request *request; /* under way, or NULL */
    uint32_t failures, strikes;
    uint64_t retry_ms, successes; /* after its last failure; those of the webhook at that time */
    enum outcome outcome;
    size_t value_bytes;
    char value[];
};
TAILQ_HEAD(rows, row);

struct request {
    struct webhook_post post;
    struct queue *queue;
    struct row *row;
};

/* A target, and the queues for it. */
struct destination {
    LIST_ENTRY(destination) link;
    char name[S3_TARGET_NAME_MAX + 1];
    struct webhook webhook;
    uint32_t queue_count;
    uint32_t row_count;        /* that are read or waiting */
    TAILQ_HEAD(, queue) turns; /* the queues with waiting rows */
};

/* What exchanges find.  It counts once they have completed. */
struct view {
    struct s3_queue counters;
    char owner[S3_TARGET_NAME_MAX + 1];
    bool exists, is_unused, has_uncounted, is_store_full;
    bool has_more;                          /* rows that were not read */
    struct event_place last, last_rejected; /* that were read */
    uint64_t rejected_due_ms;               /* of the first rejected row that was not read; Unix time, or UINT64_MAX */
    uint64_t target_number;
};

struct queue {
    struct queue_id id;
    struct event_sender *sender;
    struct destination *to;
    TAILQ_ENTRY(queue) turn;
    struct view view;
    struct rows waiting, settled;
    uint32_t waiting_count, settled_count;
    uint64_t settle_ms;                /* when the settled rows are worth a record */
    uint64_t first_loss_ms, report_ms; /* of the unreported losses */
    const char *error;                 /* of the last exchange, or NULL */
    uint64_t retry_ms;
    bool tries_last;    /* in its latest attempt */
    bool reads_further; /* the next exchange reads more rows, however many are waiting */
    bool is_dirty;      /* it may have changed since the last exchange has run */

    /* The exchange. */
    struct map_call call;
    bool is_running, shares_record;
    uint32_t removed; /* the first so many of `settled` */
    struct rows read;
    struct view next;
};

struct event_sender {
    struct s3_holder *holder;
    struct queue **queues; /* ordered by their ids */
    uint32_t queue_count, queue_cap;
    LIST_HEAD(, destination) destinations;
    struct loop_timer timer;
    bool is_stopped;

    /* Reading the list of queues. */
    struct map_call load;
    bool is_loading;
    struct load_step {
        struct row_key from; /* empty at the beginning */
        bool is_last;
    } loaded, loading;
};

static uint64_t now_ms(const struct event_sender *s)
{
    return loop_now_ms(s->holder->gateway->loop);
}

static void keep_ticking(struct event_sender *s)
{
    if (!s->is_stopped && !loop_timer_pending(&s->timer))
        loop_timer_set(&s->timer, TICK_MS);
}

/* Frees the first rows, and returns their number. */
static uint32_t free_rows(struct rows *rows, uint32_t max)
{
    uint32_t count = 0;

    for (struct row *row = TAILQ_FIRST(rows), *next; row != NULL && count < max; row = next, count++) {
        next = TAILQ_NEXT(row, link);
        TAILQ_REMOVE(rows, row, link);
        free(row);
    }
    return count;
}

static void cancel_requests(struct queue *q)
{
    struct row *row;

    TAILQ_FOREACH (row, &q->waiting, link) {
        if (row->request != NULL)
            webhook_cancel(&row->request->post);
        free(row->request);
        row->request = NULL;
    }
}

static void forget_waiting(struct queue *q)
{
    cancel_requests(q);
    if (q->waiting_count != 0)
        TAILQ_REMOVE(&q->to->turns, q, turn);
    q->to->row_count -= free_rows(&q->waiting, UINT32_MAX);
    q->waiting_count = 0;
}

/* NULL if the queue may use its target, as the last lookup has found it. */
static const char *refusal(const struct queue *q)
{
    const S3__Target *target = q->to->webhook.target;

    if (target == NULL)
        return "the target does not exist";
    return s3_target_admits(target, q->view.counters.bucket) ? NULL : "the target does not admit this bucket";
}

static bool is_refused(const struct queue *q)
{
    return q->view.exists && webhook_refresh(&q->to->webhook) && refusal(q) != NULL;
}

/* Whether the target has new settings.  The queue then sends nothing until its rejected rows are back in their first places, so
 * that no later event overtakes them.  Moving them takes space. */
static bool must_rewind(const struct queue *q, const struct view *v)
{
    const S3__Target *target = q->to->webhook.target;

    return target != NULL && target->number != v->target_number && !v->is_store_full;
}

static bool is_held(const struct destination *d)
{
    return d->webhook.target != NULL && d->webhook.target->is_held;
}

static bool has_loss(const struct view *v)
{
    return v->counters.unreported != 0 || v->has_uncounted;
}

/* The report waits for a target that works, so that one outage gets one report. */
static bool may_report_loss(const struct queue *q)
{
    return has_loss(&q->view) && now_ms(q->sender) >= q->report_ms && q->view.counters.length <= event_queue_limit() &&
           webhook_refresh(&q->to->webhook) && refusal(q) == NULL && q->to->webhook.failures == 0 && !is_held(q->to);
}

static uint32_t rows_wanted(const struct queue *q)
{
    return q->to->row_count < TARGET_ROWS ? READ_AHEAD_ROWS + (q->reads_further ? q->waiting_count : 0) : 2;
}

/* ---- the exchange ---- */

/* A row that cannot be decoded is one lost event. */
static int count_dropped(struct s3_txn *t, const struct row *row, S3__Queue *queue)
{
    S3__Event *event = NULL;
    int rc = s3_txn_decode(t, bytes_of(row->value, row->value_bytes), &s3__event__descriptor, &event);

    if (event != NULL && event->type == S3__EVENT_TYPE__EVENTS_LOST) {
        queue->unreported += event->lost;
        queue->has_uncounted |= event->has_uncounted;
    } else {
        queue->unreported++;
        queue->lost++;
    }
    return rc == DFS_ECORRUPT ? 0 : rc;
}

static int remove_settled(struct s3_txn *t, struct queue *q, S3__Queue *queue)
{
    uint64_t due_ms = max_u64(t->now_ms + clock_interval_ms(REJECTED_MS), q->view.last_rejected.due_ms + 1);
    struct row_key k;
    int rc = 0;

    for (struct row *row = TAILQ_FIRST(&q->settled); row != NULL && rc == 0; row = TAILQ_NEXT(row, link)) {
        if (map_room(t->map) < MAP_BATCH_MAX / 2)
            break;
        q->removed++;
        map_delete(t->map, row_of_event(&k, &q->id, row->place));
        queue->rejected -= row->place.due_ms != 0 && queue->rejected != 0;
        queue->rejected += row->outcome == REJECTED;
        queue->length -= row->outcome != REJECTED && queue->length != 0;
        if (row->outcome == REJECTED)
            map_put(t->map, row_of_event(&k, &q->id, (struct event_place){due_ms, row->place.number}),
                    bytes_of(row->value, row->value_bytes));
        else if (row->outcome == DROPPED)
            rc = count_dropped(t, row, queue);
    }
    return rc;
}

static int report_loss(struct s3_txn *t, const struct queue *q, S3__Queue *queue)
{
    S3__Event event = S3__EVENT__INIT;

    event.type = S3__EVENT_TYPE__EVENTS_LOST;
    event.time_ms = t->now_ms;
    event.lost = queue->unreported;
    event.has_uncounted = queue->has_uncounted;
    queue->unreported = 0;
    queue->has_uncounted = false;
    return event_queue_append(t, &q->id, queue, &event);
}

static int read_row(struct s3_txn *t, struct queue *q, struct event_place place, struct bytes value)
{
    struct row *row = calloc(1, sizeof *row + value.n);
    S3__Event *event = NULL;

    if (row == NULL)
        return DFS_ENOMEM;
    TAILQ_INSERT_TAIL(&q->read, row, link);
    q->to->row_count++;
    row->place = place;
    row->value_bytes = value.n;
    memcpy(row->value, value.p, value.n);
    int rc = s3_txn_decode(t, value, &s3__event__descriptor, &event);
    row->time_ms = event != NULL ? event->time_ms : t->now_ms;
    for (const char *c = event != NULL ? event->key : ""; *c != '\0'; c++)
        row->key_hash = (row->key_hash ^ (uint8_t)*c) * UINT64_C(1099511628211);
    return rc == DFS_ECORRUPT ? 0 : rc;
}

/* Reads the rows after *last that are due by `until_ms`, while there is room. */
static int read_rows(struct s3_txn *t, struct queue *q, struct event_place *last, uint64_t until_ms, uint32_t *room)
{
    struct row_key from, to;
    struct map_cursor *cursor;
    struct bytes first = row_of_event(&from, &q->id, (struct event_place){last->due_ms, last->number + 1}), row, value;
    int rc =
        map_scan(t->map, first, row_of_event(&to, &q->id, (struct event_place){last->due_ms == 0 ? 1 : UINT64_MAX, 0}), &cursor);

    while (rc == 0 && (rc = map_next(cursor, &row, &value)) == 0) {
        if (row.n != first.n)
            continue;
        struct event_place place = {be64_get(row.p + row.n - 16), be64_get(row.p + row.n - 8)};
        if (place.due_ms > until_ms) {
            q->next.rejected_due_ms = place.due_ms;
            break;
        }
        if (*room == 0) {
            q->next.has_more = true;
            break;
        }
        --*room;
        *last = place;
        rc = read_row(t, q, place, value);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static void rewind_view(struct view *v)
{
    v->last = (struct event_place){.due_ms = 0, .number = 0};
    v->last_rejected = (struct event_place){.due_ms = 1, .number = 0};
    v->has_more = true;
}

/* Moves some rejected rows back.  DFS_ENOTFOUND: none is left. */
static int return_rejected(struct s3_txn *t, const struct queue *q, S3__Queue *queue)
{
    struct row_key from, to, k;
    struct map_cursor *cursor;
    struct bytes row, value;
    struct bytes first = row_of_event(&from, &q->id, (struct event_place){.due_ms = 1});
    int rc = map_scan(t->map, first, row_of_event(&to, &q->id, (struct event_place){.due_ms = UINT64_MAX}), &cursor);

    for (uint32_t moved = 0; rc == 0 && moved < REWIND_ROWS && map_room(t->map) >= MAP_BATCH_MAX / 2;) {
        rc = map_next(cursor, &row, &value);
        if (rc != 0 || row.n != first.n)
            continue;
        map_put(t->map, row_of_event(&k, &q->id, (struct event_place){.number = be64_get(row.p + row.n - 8)}), value);
        map_delete(t->map, row);
        queue->rejected -= queue->rejected != 0;
        moved++;
    }
    return rc;
}

/* One step of a rewind.  The waiting rows are still in the map, so it may forget them whether or not the transaction commits. */
static int rewind_queue(struct s3_txn *t, struct queue *q, S3__Queue *queue)
{
    CHECK(q->settled_count == 0); /* they would be read again */
    forget_waiting(q);
    rewind_view(&q->view);
    rewind_view(&q->next);
    int rc = return_rejected(t, q, queue);
    if (rc != DFS_ENOTFOUND)
        return rc;
    queue->target_number = q->to->webhook.target->number;
    return 0;
}

static void take_counters(struct view *v, const S3__Queue *queue)
{
    snprintf(v->counters.bucket, sizeof v->counters.bucket, "%s", queue->bucket);
    snprintf(v->owner, sizeof v->owner, "%s", queue->owner);
    v->counters.length = queue->length;
    v->counters.rejected = queue->rejected;
    v->counters.lost = queue->lost;
    v->counters.unreported = queue->unreported;
    v->has_uncounted = queue->has_uncounted;
    v->is_unused = queue->is_unused;
    v->target_number = queue->target_number;
}

static bool is_worth_a_record(const struct queue *q)
{
    return q->settled_count >= SETTLE_ROWS || (q->settled_count != 0 && now_ms(q->sender) >= q->settle_ms);
}

static int exchange(struct s3_txn *t, struct queue *q)
{
    uint32_t room = rows_wanted(q) - (uint32_t)min_u64(q->waiting_count, rows_wanted(q));
    bool reports = may_report_loss(q), drops = is_refused(q);
    S3__Queue *queue = NULL;
    struct row_key k;
    int rc = s3_txn_get(t, row_of_queue(&k, &q->id), &s3__queue__descriptor, &queue);

    q->next.exists = queue != NULL;
    if (rc != 0 || queue == NULL)
        return rc;
    q->next.target_number = queue->target_number;
    bool rewinds = must_rewind(q, &q->next);
    if (rewinds && q->settled_count == 0)
        rc = rewind_queue(t, q, queue);
    else if (rewinds || q->shares_record || is_worth_a_record(q))
        rc = remove_settled(t, q, queue);
    if (rc == 0 && reports)
        rc = report_loss(t, q, queue);
    take_counters(&q->next, queue);
    q->next.exists = !queue->is_unused || queue->length != 0 || (has_loss(&q->next) && !drops);
    if (!q->next.exists)
        map_delete(t->map, row_of_queue(&k, &q->id));
    else if (rc == 0 && (q->removed != 0 || reports || rewinds))
        rc = s3_txn_put(t, row_of_queue(&k, &q->id), &queue->base);
    if (rewinds) {
        q->next.has_more = true;
        return rc;
    }
    if (rc == 0 && queue->length != 0)
        rc = read_rows(t, q, &q->next.last, 0, &room);
    if (rc == 0 && queue->rejected != 0) /* last, because there may be more of them than the target takes in an hour */
        rc = read_rows(t, q, &q->next.last_rejected, drops ? UINT64_MAX : t->now_ms, &room);
    return rc;
}

static int run_exchange(struct map_call *call, struct map_txn *map)
{
    struct queue *q = CONTAINER_OF(call, struct queue, call);
    struct s3_txn t;

    if (q->sender->is_stopped)
        return DFS_ECANCELLED;
    q->to->row_count -= free_rows(&q->read, UINT32_MAX);
    q->removed = 0;
    q->is_dirty = false;
    q->next = q->view;
    q->next.has_more = false;
    q->next.is_store_full = map_is_full(map);
    q->next.rejected_due_ms = UINT64_MAX;
    s3_txn_init(&t, q->sender->holder, map);
    return s3_txn_end(&t, exchange(&t, q));
}

static void complete_exchange(struct queue *q)
{
    uint64_t now = now_ms(q->sender);
    bool had_turn = q->waiting_count != 0;
    struct row *row;

    if (!has_loss(&q->view))
        q->first_loss_ms = now;
    if (q->next.counters.unreported != q->view.counters.unreported)
        q->report_ms = min_u64(now + LOSS_QUIET_MS, q->first_loss_ms + LOSS_REPORT_MS);
    q->view = q->next;
    q->reads_further = false;
    free_rows(&q->settled, q->removed);
    q->settled_count -= q->removed;
    if (q->removed != 0)
        q->settle_ms = now + SETTLE_MS;
    TAILQ_FOREACH (row, &q->read, link)
        q->waiting_count++;
    TAILQ_CONCAT(&q->waiting, &q->read, link);
    if (!had_turn && q->waiting_count != 0)
        TAILQ_INSERT_TAIL(&q->to->turns, q, turn);
}

static void drop_refused(struct queue *q);
static void send_rows(struct destination *d);
static void consider_exchange(struct queue *q);

static void on_exchanged(struct map_call *call, int rc, struct bytes)
{
    struct queue *q = CONTAINER_OF(call, struct queue, call);

    q->is_running = false;
    if (rc == DFS_ESTALE || q->sender->is_stopped)
        return;
    q->error = rc != 0 ? dfs_err_text(rc) : NULL;
    keep_ticking(q->sender);
    if (rc != 0) {
        q->is_dirty = true;
        q->retry_ms = now_ms(q->sender) + SETTLE_MS;
        return;
    }
    complete_exchange(q);
    drop_refused(q);
    send_rows(q->to);
    consider_exchange(q);
}

static void start_exchange(struct queue *q, bool shares_record)
{
    if (q->is_running || q->sender->is_stopped || now_ms(q->sender) < q->retry_ms)
        return;
    q->call = (struct map_call){.run = run_exchange, .done = on_exchanged};
    q->shares_record = shares_record;
    q->is_running = map_start(q->sender->holder->map, &q->call) == 0;
}

static void consider_exchange(struct queue *q)
{
    const struct view *v = &q->view;
    bool has_rejected = v->rejected_due_ms != UINT64_MAX && (v->rejected_due_ms <= clock_wall_ns() / NS_PER_MS || is_refused(q));
    bool wants_rows = (v->has_more || has_rejected) && (q->reads_further || q->waiting_count <= rows_wanted(q) / 2);
    bool is_obsolete = v->is_unused && v->counters.length == 0 && is_refused(q);

    if (q->is_dirty ||
        (v->exists && (wants_rows || is_worth_a_record(q) || may_report_loss(q) || is_obsolete || must_rewind(q, v))))
        start_exchange(q, false);
}

/* ---- sending ---- */

static void settle(struct queue *q, struct row *row, enum outcome outcome)
{
    row->outcome = outcome;
    TAILQ_REMOVE(&q->waiting, row, link);
    TAILQ_INSERT_TAIL(&q->settled, row, link);
    q->to->row_count--;
    if (q->settled_count++ == 0)
        q->settle_ms = now_ms(q->sender) + SETTLE_MS;
    if (--q->waiting_count == 0)
        TAILQ_REMOVE(&q->to->turns, q, turn);
}

/* Moving a rejected row takes space.  On a full store it stays in its place, and an exchange checks whether there is room again. */
static void on_posted(struct webhook_post *post, enum webhook_verdict verdict)
{
    struct request *request = CONTAINER_OF(post, struct request, post);
    struct queue *q = request->queue;
    struct row *row = request->row;
    uint64_t successes = q->to->webhook.successes;

    free(request);
    row->request = NULL;
    row->strikes += successes != row->successes;
    bool is_rejected = verdict == WEBHOOK_REJECTED || row->strikes > STRIKES_MAX;
    if (verdict == WEBHOOK_ACCEPTED || INJECTED(JOURNAL_BUG_REMOVE_WHEN_SENT)) {
        settle(q, row, DELIVERED);
    } else if (is_rejected && !q->view.is_store_full) {
        settle(q, row, REJECTED);
    } else {
        q->is_dirty |= is_rejected;
        row->successes = successes;
        row->retry_ms = now_ms(q->sender) + backoff_ms(WEBHOOK_BACKOFF, row->strikes + 1);
        row->failures++;
    }
    send_rows(q->to);
    consider_exchange(q);
}

/* Returns false if memory has run out. */
static bool post_row(struct queue *q, struct row *row)
{
    struct request *request = calloc(1, sizeof *request);
    S3__Queue queue = S3__QUEUE__INIT;
    struct arena arena = {0};
    struct bytes text;
    const S3__Event *event = arena_unpack(&arena, &s3__event__descriptor, bytes_of(row->value, row->value_bytes));
    bool is_corrupt = event == NULL && !arena.failed;

    if (request != NULL && event != NULL) {
        queue.bucket = q->view.counters.bucket;
        queue.owner = q->view.owner;
        jsonw_init(&request->post.json, false);
        s3_event_write(&request->post.json, event, row->place.number, &queue, q->sender->holder->gateway->options->region);
        if (jsonw_done(&request->post.json, &text) == 0)
            row->request = request;
        else
            jsonw_release(&request->post.json);
    }
    arena_release(&arena);
    if (row->request == NULL) {
        free(request);
        if (is_corrupt)
            settle(q, row, DROPPED);
        return is_corrupt;
    }
    request->queue = q;
    request->row = row;
    request->post.done = on_posted;
    webhook_post(&q->to->webhook, &request->post);
    return true;
}

static bool is_first_of_key(const struct queue *q, const struct row *row)
{
    const struct row *earlier = TAILQ_FIRST(&q->waiting);

    while (earlier->key_hash != row->key_hash)
        earlier = TAILQ_NEXT(earlier, link);
    return earlier == row;
}

static bool may_post(const struct queue *q, const struct row *row)
{
    return row->request == NULL && row->retry_ms <= now_ms(q->sender) && is_first_of_key(q, row);
}

/* Of the rows that may be sent now, the last one with the fewest failures, or NULL. */
static struct row *choose_last_row(struct queue *q)
{
    struct row *row, *chosen = NULL;

    q->reads_further = q->view.has_more && q->to->row_count + READ_AHEAD_ROWS <= TARGET_ROWS / 2;
    TAILQ_FOREACH_REVERSE (row, &q->waiting, rows, link) {
        if ((chosen == NULL || row->failures < chosen->failures) && may_post(q, row))
            chosen = row;
    }
    return chosen;
}

/* The first row that may be sent now, or NULL.  While the target fails, the cause may be any number of the first rows.  So they
 * take turns, and every second attempt of the queue is made with the last row. */
static struct row *choose_row(struct queue *q)
{
    q->tries_last = !q->tries_last && q->to->webhook.failures != 0 && (q->waiting_count > WEBHOOK_REQUESTS_MAX || q->view.has_more);
    struct row *row = TAILQ_FIRST(&q->waiting), *chosen = q->tries_last ? choose_last_row(q) : NULL;

    if (chosen != NULL)
        return chosen;
    for (uint32_t i = 0; row != NULL && i < WEBHOOK_REQUESTS_MAX; row = TAILQ_NEXT(row, link)) {
        i += row->retry_ms <= now_ms(q->sender);
        if ((chosen != NULL && row->failures >= chosen->failures) || !may_post(q, row))
            continue;
        chosen = row;
        if (q->to->webhook.failures == 0)
            break;
    }
    return chosen;
}

static void drop_refused(struct queue *q)
{
    if (q->waiting_count == 0 || !is_refused(q))
        return;
    for (struct row *row = TAILQ_FIRST(&q->waiting), *next; row != NULL; row = next) {
        next = TAILQ_NEXT(row, link);
        if (row->request == NULL)
            settle(q, row, DROPPED);
    }
}

/* Each queue in turn sends one row, until the target has no room or a whole round has sent none. */
static void send_rows(struct destination *d)
{
    struct queue *q, *first_idle = NULL;

    if (TAILQ_EMPTY(&d->turns) || !webhook_refresh(&d->webhook) || is_held(d))
        return;
    while ((q = TAILQ_FIRST(&d->turns)) != NULL && q != first_idle && webhook_has_room(&d->webhook)) {
        struct row *row = refusal(q) == NULL && !must_rewind(q, &q->view) ? choose_row(q) : NULL;

        TAILQ_REMOVE(&d->turns, q, turn);
        TAILQ_INSERT_TAIL(&d->turns, q, turn);
        if (row != NULL && post_row(q, row))
            first_idle = NULL;
        else if (first_idle == NULL)
            first_idle = q;
    }
}

static void on_refreshed(struct webhook *w)
{
    struct destination *d = CONTAINER_OF(w, struct destination, webhook);
    struct queue *q;

    TAILQ_FOREACH (q, &d->turns, turn)
        if (must_rewind(q, &q->view))
            loop_timer_set(&q->sender->timer, 0);
    send_rows(d);
}

/* ---- the set of queues ---- */

static int compare_with_queue(const void *key, const void *element)
{
    const struct queue_id *a = key, *b = &(*(struct queue *const *)element)->id;

    return a->bucket != b->bucket ? (a->bucket < b->bucket ? -1 : 1) : strcmp(a->target, b->target);
}

/* Also sets *at to its place, or to the place that it would have. */
static struct queue *find_queue(const struct event_sender *s, const struct queue_id *id, size_t *at)
{
    *at = lower_bound(id, s->queues, s->queue_count, sizeof(struct queue *), compare_with_queue);
    return *at < s->queue_count && compare_with_queue(id, &s->queues[*at]) == 0 ? s->queues[*at] : NULL;
}

static struct destination *destination_named(struct event_sender *s, const char *name)
{
    struct destination *d;

    LIST_FOREACH (d, &s->destinations, link)
        if (strcmp(d->name, name) == 0)
            return d;
    if ((d = calloc(1, sizeof *d)) == NULL)
        return NULL;
    snprintf(d->name, sizeof d->name, "%s", name);
    webhook_init(&d->webhook, s->holder->gateway, d->name, on_refreshed);
    TAILQ_INIT(&d->turns);
    LIST_INSERT_HEAD(&s->destinations, d, link);
    return d;
}

/* Marks the queue as changed, and adds it if it is new.  NULL: out of memory. */
static struct queue *touch_queue(struct event_sender *s, const struct queue_id *id)
{
    size_t at;
    struct queue *q = find_queue(s, id, &at);

    if (q == NULL) {
        if (!ARRAY_RESERVE(s->queues, s->queue_cap, s->queue_count + 1) || (q = malloc(sizeof *q)) == NULL)
            return NULL;
        *q = (struct queue){.id = *id,
                            .sender = s,
                            .to = destination_named(s, id->target),
                            .view = {.last_rejected = {1, 0}, .rejected_due_ms = UINT64_MAX}};
        if (q->to == NULL) {
            free(q);
            return NULL;
        }
        q->to->queue_count++;
        TAILQ_INIT(&q->waiting);
        TAILQ_INIT(&q->settled);
        TAILQ_INIT(&q->read);
        ARRAY_INSERT(s->queues, s->queue_count, at, q);
    }
    q->is_dirty = true;
    keep_ticking(s);
    return q;
}

static void free_queue(struct queue *q)
{
    forget_waiting(q);
    q->to->row_count -= free_rows(&q->read, UINT32_MAX);
    free_rows(&q->settled, UINT32_MAX);
    if (--q->to->queue_count == 0) {
        webhook_release(&q->to->webhook);
        LIST_REMOVE(q->to, link);
        free(q->to);
    }
    free(q);
}

int event_sender_wake(struct event_sender *s, const struct queue_id *id)
{
    struct queue *q = s != NULL ? touch_queue(s, id) : NULL;

    if (q != NULL)
        start_exchange(q, true);
    return s == NULL || q != NULL ? 0 : DFS_ENOMEM;
}

/* ---- reading the list of queues ---- */

/* A row that cannot be decoded is skipped, so that it stops no other queue. */
static int load_queue(struct s3_txn *t, struct event_sender *s, struct bytes row, struct bytes value)
{
    struct queue_id id;
    S3__Queue *queue;
    int rc = queue_id_parse(row, &id);

    if (rc != 0 || (rc = s3_txn_decode(t, value, &s3__queue__descriptor, &queue)) != 0)
        return rc == DFS_ECORRUPT ? 0 : rc;
    return touch_queue(s, &id) != NULL ? 0 : DFS_ENOMEM;
}

static int load_queues(struct s3_txn *t, struct event_sender *s)
{
    struct load_step *step = &s->loading;
    struct row_key prefix, end;
    struct map_cursor *cursor;
    struct bytes all = row_begin(&prefix, ROW_QUEUE), row, value;
    int rc = map_scan(t->map, step->from.n != 0 ? bytes_of(step->from.p, step->from.n) : all, row_after(&end, all), &cursor);

    for (uint32_t i = 0; rc == 0 && (rc = map_next(cursor, &row, &value)) == 0; i++) {
        if (i >= LOAD_ROWS && row.n <= ROW_TEXT_MAX) {
            step->from.n = 0;
            row_add_text(&step->from, row);
            return 0;
        }
        rc = load_queue(t, s, row, value);
    }
    if (rc != DFS_ENOTFOUND)
        return rc;
    step->is_last = true;
    return 0;
}

static int run_load(struct map_call *call, struct map_txn *map)
{
    struct event_sender *s = CONTAINER_OF(call, struct event_sender, load);
    struct s3_txn t;

    s->loading = s->loaded;
    s3_txn_init(&t, s->holder, map);
    return s3_txn_end(&t, load_queues(&t, s));
}

static void on_loaded(struct map_call *call, int rc, struct bytes)
{
    struct event_sender *s = CONTAINER_OF(call, struct event_sender, load);

    s->is_loading = false;
    if (rc == 0)
        s->loaded = s->loading;
    if (rc != DFS_ESTALE && !s->is_stopped)
        loop_timer_set(&s->timer, rc == 0 ? 0 : SETTLE_MS);
}

/* ---- the timer ---- */

/* The status shows a held target even while its queues are empty. */
static void watch_hold(struct event_sender *s, struct destination *d)
{
    if (s->holder->generation == 0 || (d->webhook.valid_ms != 0 && !is_held(d)))
        return;
    webhook_refresh(&d->webhook);
    keep_ticking(s);
}

static void on_tick(void *arg)
{
    struct event_sender *s = arg;
    struct destination *d;
    uint32_t kept = 0;

    if (!s->loaded.is_last && !s->is_loading) {
        s->load = (struct map_call){.run = run_load, .done = on_loaded};
        s->is_loading = map_start(s->holder->map, &s->load) == 0;
        keep_ticking(s);
    }
    for (uint32_t i = 0; i < s->queue_count; i++) {
        struct queue *q = s->queues[i];

        if (!q->view.exists && !q->is_dirty && !q->is_running) {
            free_queue(q);
            continue;
        }
        s->queues[kept++] = q;
        drop_refused(q);
        consider_exchange(q);
        if (q->is_dirty || q->view.counters.length != 0 || has_loss(&q->view))
            keep_ticking(s);
    }
    s->queue_count = kept;
    LIST_FOREACH (d, &s->destinations, link) {
        watch_hold(s, d);
        send_rows(d);
    }
}

/* ---- the status ---- */

static const char *last_error(const struct queue *q)
{
    const struct webhook *w = &q->to->webhook;

    if (q->error != NULL)
        return q->error;
    if (w->valid_ms != 0 && refusal(q) != NULL)
        return refusal(q);
    if (is_held(q->to))
        return S3_QUEUE_HELD;
    bool is_failing = (w->failures != 0 || w->has_failed_lookup || q->view.is_store_full) && q->view.counters.length != 0;
    return is_failing || q->view.counters.rejected != 0 ? w->error : "";
}

static void describe(const struct queue *q, struct s3_queue *status)
{
    uint64_t wall_ms = clock_wall_ns() / NS_PER_MS;
    const struct row *row;

    TAILQ_FOREACH (row, &q->settled, link)
        status->length -= row->outcome != REJECTED && status->length != 0;
    for (row = TAILQ_FIRST(&q->waiting); row != NULL && row->place.due_ms != 0;)
        row = TAILQ_NEXT(row, link);
    status->lag_ms = row != NULL ? wall_ms - min_u64(row->time_ms, wall_ms) : 0;
    snprintf(status->error, sizeof status->error, "%s", last_error(q));
}

void event_sender_describe(const struct event_sender *s, const struct queue_id *id, struct s3_queue *status)
{
    size_t at;
    const struct queue *q = s != NULL ? find_queue(s, id, &at) : NULL;
    uint64_t stored = status->length;

    if (q == NULL)
        return;
    describe(q, status);
    if (q->is_running) /* it may have removed the settled rows already */
        status->length = stored;
}

void event_sender_report(const struct event_sender *s, struct s3_queues *out)
{
    *out = (struct s3_queues){0};
    for (uint32_t i = 0; i < s->queue_count; i++) {
        const struct queue *q = s->queues[i];
        struct s3_queue status = q->view.counters;

        if (!q->view.exists)
            continue;
        memcpy(status.target, q->id.target, sizeof status.target);
        describe(q, &status);
        out->count++;
        s3_queue_add(&out->total, &status);
        s3_queue_offer(out->list, &out->listed, S3_QUEUES_LISTED_MAX, &status);
    }
}

/* ---- starting and stopping ---- */

int event_sender_new(struct s3_holder *h, struct event_sender **out)
{
    struct event_sender *s = calloc(1, sizeof *s);

    if (s == NULL)
        return DFS_ENOMEM;
    s->holder = h;
    loop_timer_init(&s->timer, h->gateway->loop, on_tick, s);
    loop_timer_set(&s->timer, 0);
    *out = s;
    return 0;
}

void event_sender_stop(struct event_sender *s)
{
    struct destination *d;

    s->is_stopped = true;
    loop_timer_cancel(&s->timer);
    for (uint32_t i = 0; i < s->queue_count; i++)
        cancel_requests(s->queues[i]);
    LIST_FOREACH (d, &s->destinations, link)
        webhook_release(&d->webhook);
}

void event_sender_free(struct event_sender *s)
{
    for (uint32_t i = 0; i < s->queue_count; i++)
        free_queue(s->queues[i]);
    loop_timer_release(&s->timer);
    free(s->queues);
    free(s);
}
