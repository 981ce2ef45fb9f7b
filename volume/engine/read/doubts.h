/* Records whose data is intact, but whose other fields may have changed (volume/read/DESIGN.md).
 *
 * A field sum that differs is either damage or another writer's junk.  The scrub *confirms* a record that a peer has with
 * another padding.  One table of a fixed size remembers that for the whole process, so a needle takes no more memory.  An entry
 * stands for the very fields that were confirmed, so it survives a vacuum, and does not cover a later change.  A record that has
 * dropped out of the table is merely doubted again.  Any thread; nothing blocks. */
#ifndef DFS_VOLUME_ENGINE_READ_DOUBTS_H
#define DFS_VOLUME_ENGINE_READ_DOUBTS_H

#include "needle/needle.h"

struct volume;

/* Whether the field sum of a decoded record differs, or its expiry is doubtful, and the scrub has not confirmed the record. */
bool doubts_has(uint32_t volume_id, const struct needle *n);
/* Whether a read with this other cookie may have been meant for the record.  For a guessed cookie that is never so if the sum
 * matches, and rarely otherwise. */
bool doubts_cookie(uint8_t version, const struct needle *n, uint32_t cookie);
/* Whether the field sum would match with the gzip or the manifest flag inverted, so that a reader may get other bytes than were
 * stored.  Junk in a short padding can do that by chance, so the start of the data must fit that flag. */
#define DOUBTS_START_BYTES 3u
bool doubts_flags(uint8_t version, const struct needle *n, const void *start);
/* Has the scrub examine the record, unless that was requested in the last few seconds. */
void doubts_report(struct volume *v, const struct needle *n);
void doubts_confirm(uint32_t volume_id, const struct needle *n);

#endif
