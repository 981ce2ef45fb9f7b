/* What an open journal knows for the policy for space.  The figures are those of the collection that has the content
 * of its user: the segments of a disk, the objects of S3, or the files of a file system.  The client's loop. */
#ifndef DFS_GATEWAY_JOURNAL_SPACE_H
#define DFS_GATEWAY_JOURNAL_SPACE_H

#include "gateway/journal/journal.h"
#include "net/cluster/pin_budget.h"

/* The report for disks.  Masters of release 0.4.0 leave out the capacity, and their smallest disk then stands for it. */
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
/* All figures of that report.  The free, room and usable bytes are 0 in a full journal, and UINT64_MAX if unknown. */
struct collection_room journal_collection_room(const struct journal *j);
/* The same for a named collection; NULL and "" mean the base.  The journal then keeps asking the masters for it with
 * its renewals, until ROOM_WATCH_MS after the last call.  The room is unknown until their first response. */
struct collection_room journal_room_in(struct journal *j, const char *collection);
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
