/* Tracks *doubted* records, whose data is intact, but whose other fields may have changed (volume/read/DESIGN.md).
 *
 * A record's CRC covers only its data.  The *field sum*, which dfs stores in the record's padding, covers the rest.  A field sum
 * that differs is either damage or junk that another program left in the padding.  The *scrub*, the background check of records,
 * *confirms* such a record if another replica has it with another padding.  A confirmed record is read like any other.
 *
 * One table of a fixed size remembers the confirmations for the whole process, so the index needs no extra memory per record.  An
 * entry of that table stands for the very fields that were confirmed, so it survives a compaction, and does not cover a later
 * change. A record that has dropped out of the table is merely doubted again.  Any thread; nothing blocks. */
#ifndef DFS_VOLUME_ENGINE_READ_DOUBTS_H
#define DFS_VOLUME_ENGINE_READ_DOUBTS_H

#include "needle/needle.h"

struct volume;

/* Returns whether a decoded record is doubted: its field sum differs or its expiry is doubtful, and the scrub has not confirmed
 * it. */
bool doubts_has(uint32_t volume_id, const struct needle *n);
/* Returns whether a read with another cookie than the record's may have been meant for it, because the stored cookie may be
 * damaged.  The cookie is the random part of a file id.  For a guessed cookie, the result is always false if the field sum matches,
 * and rarely true otherwise. */
bool doubts_cookie(uint8_t version, const struct needle *n, uint32_t cookie);
/* doubts_flags() returns whether the field sum would match with the record's flag for gzip or for a manifest (a JSON list of
 * chunks) inverted, so that a reader may get other bytes than were stored.  Junk in a short padding can match by chance, so
 * `start`, the first DOUBTS_START_BYTES of the data, must also look like gzip data or a manifest. */
#define DOUBTS_START_BYTES 3u
bool doubts_flags(uint8_t version, const struct needle *n, const void *start);
/* Has the scrub examine the record, unless that was requested in the last few seconds. */
void doubts_report(struct volume *v, const struct needle *n);
/* Remembers that the scrub has confirmed the record. */
void doubts_confirm(uint32_t volume_id, const struct needle *n);

#endif
