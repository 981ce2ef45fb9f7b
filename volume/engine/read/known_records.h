/* Large records whose bytes this process knows: it wrote them, or has read them against their CRC.  Such a record may be sent as it
 * lies in the page cache, as long as its pages have stayed there.
 *
 * A record longer than a block starts in a block where no other such record starts, so one byte for each block is enough: 0, or how
 * many blocks from there on the record touches.
 *
 * A page that left memory and was read in again is not the one that was checked, and nobody tells us that it left.  This process
 * forgets a record before it reads a page of it from the disk (gen_read.h), and again when the check fails.  For what others read
 * (a backup of the folder, the kernel ahead of a hot read) a sweep looks at the pages of known records again and again, and forgets
 * those of which a page is absent.  So a bad byte can be taken for a good one only if its page leaves memory and comes back in such
 * a way between two sweeps. */
#ifndef DFS_VOLUME_ENGINE_READ_KNOWN_RECORDS_H
#define DFS_VOLUME_ENGINE_READ_KNOWN_RECORDS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "net/sys/disk.h"

#define KNOWN_BLOCK_BYTES (256u * 1024u)

/* A record that is being read through, to become known.  What another read brings in meanwhile may lie where this one has been. */
#define KNOWN_CHECKS_MAX 8u
struct known_check {
    _Atomic uint64_t pos, end; /* end 0: free; 1: being taken, pos is not set yet */
    atomic_bool doubted;
};

struct known_records {
    _Atomic(uint8_t) *marks;
    uint64_t blocks;
    _Atomic uint64_t longest; /* blocks of the longest record that was ever known, or is being read through */
    struct known_check *checks;
};

/* Room for records that start in the first `bytes` of a file; what starts behind is never known, so it is read and checked each
 * time.  DFS_ENOMEM. */
int known_records_init(struct known_records *k, uint64_t bytes);
void known_records_release(struct known_records *k);
/* pos, bytes: of the whole record, longer than a block.  Any thread. */
void known_records_add(struct known_records *k, uint64_t pos, uint64_t bytes);
bool known_records_has(const struct known_records *k, uint64_t pos);
/* The record that starts there did not hold what it must: it is known no longer.  Any thread. */
void known_records_forget(const struct known_records *k, uint64_t pos);
/* [pos, pos + n) comes in from the disk: no record that has a byte there, or close to it, is known any longer.  Any thread. */
void known_records_doubt(const struct known_records *k, uint64_t pos, uint64_t n);
/* The same, but for the record that the caller is reading through; NULL: none. */
void known_records_doubt_others(const struct known_records *k, uint64_t pos, uint64_t n, const struct known_check *own);
/* Before its first byte is read.  NULL: too many are under way, and this one will not be known.  Any thread. */
struct known_check *known_records_check_begin(struct known_records *k, uint64_t pos, uint64_t bytes);
/* Whether all its pages are still those that were read; c is gone. */
bool known_records_check_end(struct known_check *c);
/* None has ever been known. */
bool known_records_none(const struct known_records *k);
/* Whether one that is known, or is being read through, may have a byte in [pos, pos + n).  Looks at memory only. */
bool known_records_any(const struct known_records *k, uint64_t pos, uint64_t n);
/* The same, but ignores the caller's own verification, which may be NULL.  Any thread. */
bool known_records_any_other(const struct known_records *k, uint64_t pos, uint64_t n, const struct known_check *own);

/* Forgets records of which a page is not in memory; file_bytes is where the pages end.  Goes on at block *at, which becomes 0 when
 * the end is reached, and asks about `budget` blocks, the last record's to their end.  Returns how many it asked about.  Asks the
 * kernel, never waits for the disk; one thread at a time, not a loop. */
uint64_t known_records_sweep(struct known_records *k, struct disk_residency *r, uint64_t file_bytes, uint64_t *at, uint64_t budget);
uint64_t known_records_memory_bytes(const struct known_records *k);

#endif
