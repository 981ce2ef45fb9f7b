#include "gateway/s3/store/event_queue.h"

#include <stdlib.h>

#include "needle/injected.h"

#define QUEUE_ROWS_MAX 1000000u

bool queue_id_set(struct queue_id *out, uint64_t bucket, struct bytes target)
{
    if (target.n == 0 || target.n > S3_TARGET_NAME_MAX || memchr(target.p, 0, target.n) != NULL)
        return false;
    out->bucket = bucket;
    *(char *)mempcpy(out->target, target.p, target.n) = '\0';
    return true;
}

int queue_id_parse(struct bytes row, struct queue_id *out)
{
    if (row.n <= ROW_HEAD_BYTES)
        return DFS_ECORRUPT;
    return queue_id_set(out, be64_get(row.p + 1), bytes_of(row.p + ROW_HEAD_BYTES, row.n - ROW_HEAD_BYTES)) ? 0 : DFS_ECORRUPT;
}

struct bytes row_of_queue(struct row_key *k, const struct queue_id *id)
{
    return row_of_key(k, ROW_QUEUE, id->bucket, bytes_str(id->target));
}

struct bytes row_of_event(struct row_key *k, const struct queue_id *id, struct event_place place)
{
    row_of_key_prefix(k, ROW_EVENT, id->bucket, bytes_str(id->target));
    row_add_number(k, place.due_ms);
    return row_add_number(k, place.number);
}

uint64_t event_queue_limit(void)
{
    static uint64_t limit;

    if (limit == 0) {
        const char *text = INJECTED_SETTING("DFS_TEST_S3_QUEUE_ROWS");
        uint64_t rows = text != NULL ? strtoull(text, NULL, 10) : 0;

        limit = rows != 0 && rows < QUEUE_ROWS_MAX ? rows : QUEUE_ROWS_MAX;
    }
    return limit;
}

int event_queue_append(struct s3_txn *t, const struct queue_id *id, S3__Queue *queue, const S3__Event *event)
{
    struct row_key k;

    queue->length++;
    return s3_txn_put(t, row_of_event(&k, id, (struct event_place){.number = map_unique(t->map)}), &event->base);
}
