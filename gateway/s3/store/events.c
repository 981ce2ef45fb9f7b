#include "gateway/s3/store/events.h"

#include "gateway/journal/injected_bugs.h"
#include "gateway/s3/store/event_queue.h"
#include "gateway/s3/store/event_sender.h"
#include "net/http/http_util.h"
#include "net/text/ascii.h"

#define REQUESTER_BYTES_MAX 384u

/* ---- queues ---- */

/* The queue of a rule, which is new if it has no row. */
static int load_queue(struct s3_txn *t, const S3__NotificationRule *rule, struct queue_id *id, S3__Queue **out)
{
    struct row_key k;

    if (!queue_id_set(id, t->bucket_id, bytes_str(rule->target)))
        return DFS_ECORRUPT;
    int rc = s3_txn_get(t, row_of_queue(&k, id), &s3__queue__descriptor, out);
    if (rc != 0)
        return rc;
    if (*out == NULL && (*out = arena_message(&t->arena, &s3__queue__descriptor)) == NULL)
        return DFS_ENOMEM;
    (*out)->bucket = t->bucket->entry->name;
    (*out)->owner = t->bucket->entry->owner;
    (*out)->is_unused = false;
    return 0;
}

static int store_queue(struct s3_txn *t, const struct queue_id *id, const S3__Queue *queue)
{
    struct row_key k;
    int rc = event_sender_wake(t->holder->sender, id);

    return rc == 0 ? s3_txn_put(t, row_of_queue(&k, id), &queue->base) : rc;
}

static int next_queue(struct s3_txn *t, struct map_cursor *cursor, struct queue_id *id, S3__Queue **out)
{
    struct bytes row, value;
    int rc = map_next(cursor, &row, &value);

    if (rc == 0)
        rc = queue_id_parse(row, id);
    return rc == 0 ? s3_txn_decode(t, value, &s3__queue__descriptor, out) : rc;
}

static int mark_queues_unused(struct s3_txn *t)
{
    struct row_key k;
    struct map_cursor *cursor;
    struct queue_id id;
    S3__Queue *queue;
    int rc = s3_txn_scan(t, row_of_number(&k, ROW_QUEUE, t->bucket_id), &cursor);

    while (rc == 0 && (rc = next_queue(t, cursor, &id, &queue)) == 0) {
        queue->is_unused = true;
        rc = store_queue(t, &id, queue);
    }
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* An earlier bucket with this name may have been in another partition.  The entry does not know its last sequencer if the deletion
 * was interrupted, or went through release 0.3.0.  The clock covers those cases. */
static void skip_earlier_sequencers(struct s3_txn *t)
{
    (void)map_unique_skip(t->map, max_u64(t->bucket->entry->sequencer, t->now_ms * MAP_UNIQUE_PER_MS));
}

int events_update_queues(struct s3_txn *t)
{
    size_t count = t->bucket != NULL ? t->bucket->n_notifications : 0;
    struct queue_id id;
    S3__Queue *queue;

    if (count > S3_NOTIFICATION_RULES_MAX)
        return S3_INVALID_ARGUMENT;
    if (count != 0)
        skip_earlier_sequencers(t);
    int rc = mark_queues_unused(t);
    for (size_t i = 0; rc == 0 && i < count; i++) {
        const S3__NotificationRule *rule = t->bucket->notifications[i];

        if (!queue_id_set(&id, t->bucket_id, bytes_str(rule->target)) || strlen(rule->id) > S3_RULE_ID_MAX)
            return S3_INVALID_ARGUMENT;
        if ((rc = load_queue(t, rule, &id, &queue)) == 0)
            rc = store_queue(t, &id, queue);
    }
    return rc;
}

static int list_queue(struct s3_txn *t, const struct queue_id *id, S3__Queue *queue)
{
    S3__QueueStatus *status = arena_message(&t->arena, &s3__queue_status__descriptor);
    struct s3_queue known = {.length = queue->length};

    if (status == NULL)
        return DFS_ENOMEM;
    event_sender_describe(t->holder->sender, id, &known);
    queue->length = known.length;
    status->queue = queue;
    status->lag_ms = known.lag_ms;
    status->target = arena_text(&t->arena, bytes_str(id->target));
    status->error = arena_text(&t->arena, bytes_str(known.error));
    return t->arena.failed ? DFS_ENOMEM : s3_txn_append(t, &t->result.queues, &t->result.n_queues, status);
}

int s3_serve_list_queues(struct s3_txn *t, const S3__Call *call)
{
    const char *target = call->list_queues->name;
    struct row_key k;
    struct map_cursor *cursor;
    struct queue_id id;
    S3__Queue *queue;
    int rc = s3_txn_scan(t, row_begin(&k, ROW_QUEUE), &cursor);

    while (rc == 0 && (rc = next_queue(t, cursor, &id, &queue)) == 0)
        if (target[0] == '\0' || strcmp(target, id.target) == 0)
            rc = list_queue(t, &id, queue);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

/* ---- events ---- */

bool events_operation_is(const struct s3_txn *t, const char *name)
{
    return t->requester != NULL && strcmp(t->requester->operation, name) == 0;
}

static bool has_part(struct bytes key, struct bytes part, bool is_prefix)
{
    return part.n <= key.n && bytes_eq(part, bytes_of(is_prefix ? key.p : key.p + key.n - part.n, part.n));
}

/* Rules for AWS encode the value like a field of a form, and rules for MinIO do not. */
static bool passes(const S3__Pair *filter, struct bytes key)
{
    struct bytes value = bytes_str(filter->value);
    bool is_prefix = bytes_ieq(bytes_str(filter->name), BYTES_LIT("prefix"));
    char decoded[S3_KEY_MAX];
    size_t n;

    return has_part(key, value, is_prefix) || (value.n <= sizeof decoded && http_percent_decode(value, true, decoded, &n) == 0 &&
                                               has_part(key, bytes_of(decoded, n), is_prefix));
}

static bool matches(const S3__NotificationRule *rule, S3__EventType type, struct bytes key)
{
    bool is_match = (rule->types >> type & 1) != 0;

    for (size_t i = 0; is_match && i < rule->n_filters; i++)
        is_match = passes(rule->filters[i], key);
    return is_match;
}

static int add_for_rule(struct s3_txn *t, const S3__NotificationRule *rule, S3__Event *event)
{
    struct queue_id id;
    S3__Queue *queue;
    int rc = load_queue(t, rule, &id, &queue);

    if (rc != 0)
        return rc;
    event->rule = rule->id;
    if (queue->length < event_queue_limit() && !map_is_full(t->map)) {
        rc = event_queue_append(t, &id, queue, event);
    } else if (!INJECTED(JOURNAL_BUG_LOSS_NOT_COUNTED)) {
        queue->lost++;
        queue->unreported++;
    }
    return rc == 0 ? store_queue(t, &id, queue) : rc;
}

int events_add(struct s3_txn *t, S3__EventType type, struct bytes key, const S3__Object *object)
{
    if (t->bucket->n_notifications == 0)
        return 0;
    S3__Event event = S3__EVENT__INIT;
    S3__Requester who;
    int rc = (event.key = arena_text(&t->arena, key)) != NULL ? 0 : DFS_ENOMEM;

    event.type = type;
    event.time_ms = t->now_ms;
    event.is_versioned = t->bucket->versioning != S3__VERSIONING__OFF;
    event.version = event.is_versioned && !object->is_null ? object->version : 0;
    if (type != S3__EVENT_TYPE__REMOVED && type != S3__EVENT_TYPE__EXPIRED) {
        event.size = object->size;
        event.md5 = object->md5;
        event.parts = object->parts;
    }
    if (t->requester != NULL && s3__requester__get_packed_size(t->requester) <= REQUESTER_BYTES_MAX) {
        who = *t->requester;
        who.operation = (char *)protobuf_c_empty_string;
        event.requester = &who;
    }
    for (size_t i = 0; rc == 0 && i < t->bucket->n_notifications; i++)
        if (matches(t->bucket->notifications[i], type, key))
            rc = add_for_rule(t, t->bucket->notifications[i], &event);
    return rc;
}
