/* What an open journal knows for the policy for space.  The figures are those of the collection that has the content
 * of its user: the segments of a disk, the objects of S3, or the files of a file system.  The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_SPACE_H
#define DFS_GATEWAY_JOURNAL_SPACE_H

#include "gateway/journal/journal.h"
#include "net/cluster/pin_budget.h"

/* For the token bucket with which a disk or a file system defragments: a tenth of what a rotational disk writes.  Only data that
 * has just been read is rewritten, so slow scans stay far below it.  The debt that is allowed makes the burst 128 MiB. */
#define DEFRAG_LIMIT   ((struct rate_limit){.bytes_per_s = 16u << 20})
#define DEFRAG_DEBT_MS 7000u

/* The report for disks.  While the capacity is 0, the smallest disk stands for it. */
static inline struct space_state space_state_of(const struct journal_space *space)
{
    if (space->smallest_disk_bytes == 0)
        return (struct space_state){.room_bytes = UINT64_MAX};
    uint64_t capacity_bytes = space->capacity_bytes != 0 ? space->capacity_bytes : space->smallest_disk_bytes;

    return (struct space_state){
        .room_bytes = space->room_bytes, .capacity_bytes = capacity_bytes, .awaited_bytes = space->data.awaited_bytes};
}

/* The figures of a room that the policy for space needs. */
static inline struct space_state space_state_of_room(struct collection_room room)
{
    return (struct space_state){
        .room_bytes = room.room_bytes, .capacity_bytes = room.capacity_bytes, .awaited_bytes = room.awaited_bytes};
}

/* Whether the journal is full, and the masters expect no missing server that could end that.  Only then does it count
 * as having no room below, so a reboot costs no trash. */
bool journal_stays_full(const struct journal *j);
/* The last report, with the room of journal_room_bytes(). */
struct space_state journal_space_state(const struct journal *j);
/* All figures of the report for a collection; NULL and "" mean the base.  The free, room and usable bytes are 0 in a full journal,
 * and UINT64_MAX if unknown.  The journal keeps asking the masters for a named one with its renewals, until ROOM_WATCH_MS after
 * the last call.  Its room is unknown until their first response. */
struct collection_room journal_room_in(struct journal *j, const char *collection);
/* Whether the store has room for rewriting parts of live_bytes of the journal's data.  The old copy keeps its space if the journal
 * has a pin, or if `is_inherited` from the parent of a clone, and much more must then be free. */
bool journal_has_room_to_defragment(const struct journal *j, uint64_t live_bytes, bool is_inherited);
/* The same for a result of journal_room_in(). */
bool journal_may_defragment_in(const struct journal *j, const struct collection_room *room, uint64_t live_bytes, bool is_inherited);
/* The last report for the collection of the journal's own blobs, which in a map have the rows. */
struct space_state journal_data_space(const struct journal *j);
/* The name of the base collection for the content of a map, and the client that reaches its volumes.  Both are borrowed. */
const char *journal_content_collection(const struct journal *j);
const struct object_client *journal_objects(const struct journal *j);
/* The last report for the scarcest of a disk's earlier collections, with the room UINT64_MAX if there is none. */
struct space_state journal_earlier_space(const struct journal *j);
/* The needles in those collections were born up to this checkpoint, except for one tail. */
uint64_t journal_earlier_through(const struct journal *j);
/* What the pins of the committed root permit the cleaner. */
struct pin_terms journal_pin_terms(const struct journal *j);
/* Notes that the cleaner copies so many pinned bytes.  own_bytes: what its disk or file system stores. */
void journal_note_pinned_copy(struct journal *j, uint64_t bytes, uint64_t own_bytes);
/* The budget for the pinned needles in a named collection.  Its owner zeroes it, and releases `budget`. */
struct collection_budget {
    struct pin_budget budget;
    uint64_t pin_changes; /* private */
};
/* Updates it with the journal's pins and a result of journal_room_in(), and returns its terms.  Call it about once a
 * second.  All pins are spared while the room is unknown. */
struct pin_terms journal_observe_collection(struct journal *j, struct collection_room room, struct collection_budget *b);
/* Tells a journal that has just been opened since which Unix time the store has been full. */
void journal_assume_full(struct journal *j, uint64_t since_s);

#endif
