/* The state of one scrub pass, which checks one volume for damage and repairs it from its other replicas, the *peers*. It is shared
 * by scrub_pass.c and the files named below. Internal to the engine.
 *
 * A pass works on a snapshot: the index entries up to its start, and the digest that the writer had for them. The digest is a sum
 * of hashes of the live records, kept in buckets of keys (store_replica.h). The writer keeps similar sums of the records' metadata,
 * the *meta sums*. The pass has these steps:
 *   1. It verifies the index, and finds the live entries (scrub_index.c).
 *   2. It reads each record from the disk (scrub_inspect.c). One that fails a check becomes a *suspect*.
 *   3. It asks the peers for their records of each live suspect, and chooses among these *candidates* (scrub_choose.c). The right
 *      choice makes the hashes of a bucket add up to the writer's digest.
 *   4. It overwrites the suspects in place, and reads them back (scrub_write.c). */
#ifndef DFS_VOLUME_ENGINE_SCRUB_SCRUB_RUN_H
#define DFS_VOLUME_ENGINE_SCRUB_SCRUB_RUN_H

#include <stdint.h>

#include "volume/engine/digest/meta_sums.h"
#include "volume/engine/records/direct_reader.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/records/version_id.h"
#include "volume/engine/store_health.h"

/* A pass repairs at most this many records, and leaves the rest to the next one. */
#define SCRUB_SUSPECTS_MAX   65536u
#define SCRUB_CANDIDATES_MAX 8u

/* What the inspection of one record has found. */
enum record_state {
    RECORD_INTACT, /* as far as the record alone shows */
    RECORD_BAD_SUM, /* live; the checksum of its metadata differs, and no peer shows that this is harmless */
    RECORD_BAD_DATA,
    RECORD_BAD_FRAME, /* its header does not match its index entry, or its lengths contradict each other */
    RECORD_BAD_STUB,
    RECORD_UNREADABLE,
    RECORD_MISSING, /* its offset is outside the file */
};

/* The result of reading the record of an index entry. */
struct inspection {
    struct idx_row row;
    enum record_state state;
    struct version_id id; /* key and size come from the index entry */
    uint64_t hash;        /* of id */
    uint32_t data_crc;    /* the CRC of the data as it was read; set for RECORD_BAD_DATA */
    uint32_t data_bytes;  /* the length of the data; set for RECORD_INTACT */
    uint16_t meta_sum;
    bool header_agrees; /* the record's header has the key and the size of its index entry */
    bool is_doubted;                 /* RECORD_INTACT, but its metadata may have changed (read/doubts.h) */
    bool has_doubted_flags;          /* RECORD_INTACT, but its gzip or manifest flag may have changed */
    uint32_t stored_sum, fields_crc; /* the stored and the computed checksum of its metadata, if the record decodes */
};

/* A candidate replacement is a peer's record, possibly with these fields taken from the local one. */
enum local_field { LOCAL_TIME = 1 << 0, LOCAL_COOKIE = 1 << 1 };
struct candidate {
    uint64_t hash;
    uint16_t meta_sum;
    uint8_t local_fields;
    bool keeps;        /* the local record is kept */
    bool corroborated; /* the remaining local fields show that this is the same version */
};

/* A record that failed its inspection, and the candidates for its repair. */
struct suspect {
    struct inspection seen;
    bool live;
    bool meta_covered;     /* the writer's metadata sums cover it */
    bool peer_unreachable; /* a peer has not responded */
    uint8_t candidate_count, chosen;
    struct candidate candidates[SCRUB_CANDIDATES_MAX]; /* for a live record; the last one is to keep the local record */
    uint32_t next;                                     /* next live suspect of its bucket, counted from 1; 0 = none */
};

/* What the pass knows of one digest bucket. */
struct scrub_bucket {
    uint64_t kept;                     /* the writer's digest of the bucket */
    uint64_t found;                    /* the sum over the live records that are not suspect */
    uint32_t suspects;                 /* its first live suspect in scrub_run.suspects, counted from 1; 0 = none */
    bool adds_up;                      /* with the chosen candidates, the hashes add up to `kept` */
    bool disputed;                     /* a peer has a different record */
    bool peer_unreachable;             /* a peer has not responded */
    /* Meta sums without the live suspects: of the records that the writer's sums cover, and of the other records. */
    uint16_t meta_sums, gap_meta_sums;
    bool meta_adds_up;
    bool meta_unread;   /* the metadata of a dead record is unreadable */
    bool meta_accepted; /* the meta sum found in the files replaces the writer's */
};

struct scrub_run {
    struct scrub_pass *pass;
    struct volume *volume;
    struct volume_gen *gen;
    struct direct_reader dat, idx;
    struct superblock sb;
    uint64_t entry_count, newest_ns, inherited_ns;
    uint8_t *live;            /* one bit per index entry */
    struct epoch_slot *epoch; /* keeps the map's memory from being freed; online (active) only during a lookup */
    bool index_intact;
    bool contiguous; /* each record begins where the previous one ends, so no two overlap */
    bool summed; /* the writer's digest is known */
    struct meta_sums meta_sums; /* as the writer has kept them */
    struct scrub_bucket buckets[DIGEST_BUCKETS];
    struct suspect *suspects;
    uint32_t suspect_count, suspect_cap;
    bool overflows; /* there are more than SCRUB_SUSPECTS_MAX */
    uint64_t intact_count;
    uint32_t failed_fetches; /* how many fetches from the peers have failed in a row */
    struct version_builder *versions; /* may be NULL */
};

static inline uint64_t scrub_record_bytes(const struct scrub_run *r, const struct idx_row *row)
{
    return entry_disk_bytes(r->gen->version, r->gen->table_bytes, row);
}

static inline bool scrub_is_stub(const struct scrub_run *r, const struct idx_row *row)
{
    return volume_gen_has_stub(r->gen, row->offset);
}

/* Returns the sum of metadata in which the suspect counts: that of the records which the writer's sums cover, or that of the
 * rest. */
static inline uint16_t *scrub_meta_sum_for(struct scrub_run *r, const struct suspect *d)
{
    struct scrub_bucket *b = &r->buckets[digest_bucket_of(d->seen.row.key)];

    return d->meta_covered ? &b->meta_sums : &b->gap_meta_sums;
}

/* Returns whether the suspect can be overwritten: it is dead, or a candidate other than the local record was chosen. */
static inline bool suspect_is_repairable(const struct suspect *d)
{
    return !d->live || !d->candidates[d->chosen].keeps;
}

/* ---- scrub_index.c ---- */
/* Opens the files, verifies the index, and finds the live entries. r must be zeroed except for pass and volume. */
int scrub_index_open(struct scrub_run *r);
void scrub_index_close(struct scrub_run *r); /* also after a failure */
/* Calls fn for each index entry that has an offset and is in the buckets that the pass covers. d is zeroed except for `live` and
 * `meta_covered`. A nonzero result of fn stops the iteration and is returned. */
typedef int scrub_entry_fn(struct scrub_run *r, const struct idx_row *row, struct suspect *d);
int scrub_each_entry(struct scrub_run *r, scrub_entry_fn *fn);

/* ---- scrub_files.c ---- */
/* What another process has done to the files. */
struct file_changes {
    bool idx_replaced; /* or removed: the writer's file no longer has that name */
    bool idx_truncated;
    uint64_t idx_appended, dat_appended; /* bytes */
};
/* Finds out what another process has done to the volume's files. The volume must not be loading. Returns the errors of
 * volume_try_on_writer(). */
int scrub_find_changes(struct volume *v, struct file_changes *out);
/* Truncates both files to what the writer has written, durably; the end of the .dat is saved first (open/volume_cut.h). DFS_ENOSPC:
 * that end cannot be saved for lack of room. DFS_EBUSY: the .dat still grows. DFS_EREADONLY, DFS_ESTALE, DFS_EIO. */
int scrub_remove_appended(struct scrub_run *r);

/* ---- scrub_inspect.c ---- */
/* Reads and verifies the record of an entry. Returns the errors of direct_reader_read(). */
int scrub_inspect(struct scrub_run *r, const struct idx_row *row, struct inspection *out);
/* Returns whether the data of that record may have been punched out by now. Call it inside a read section: if it returns false, the
 * data stays until the section ends. */
bool scrub_data_may_be_gone(const struct scrub_run *r, const struct idx_row *row);
/* Returns whether a record of this volume can have this append time. */
bool scrub_time_is_possible(const struct scrub_run *r, uint64_t time_ns);
/* Adds a copy of d to the suspects, or sets `overflows`. DFS_ENOMEM. */
int scrub_add_suspect(struct scrub_run *r, const struct suspect *d);

/* ---- scrub_choose.c ---- */
/* Queries the peers about a live record that is *doubted*: its data is intact, but the checksum of its metadata, which is stored in
 * its padding, differs (read/doubts.h). The doubt ends if a peer has the record with another padding, and no peer differs. The
 * record becomes RECORD_BAD_SUM if a peer has the original, or if all have responded and none can tell. If neither holds and a peer
 * is unreachable, it stays doubted. Fails only if the pass is cancelled. */
int scrub_resolve_doubt(struct scrub_run *r, struct suspect *d);
/* Queries the peers, and chooses a candidate for each live suspect. */
int scrub_choose(struct scrub_run *r);
/* Fetches the chosen record or stub; the caller frees it. DFS_ENOTFOUND: no source has it any more. */
int scrub_fetch_chosen(struct scrub_run *r, const struct suspect *d, uint8_t **record);

/* ---- scrub_write.c. DFS_EREADONLY; DFS_ESTALE; DFS_EIO; DFS_ECORRUPT: the write could damage another record ---- */
/* Overwrites n bytes of the .dat at pos. This call and scrub_reframe() return after the bytes are durable and have been read back
 * from the disk. */
[[nodiscard]] int scrub_write(struct scrub_run *r, uint64_t pos, const uint8_t *bytes, uint64_t n);
/* Writes the superblock that the volume was opened with to `out`, and returns its length. */
size_t scrub_encode_superblock(const struct scrub_run *r, uint8_t out[SUPERBLOCK_CODED_BYTES]);
/* Rewrites the header and the lengths of a dead record or a tombstone, so that a scan skips it correctly. Its data is kept. */
[[nodiscard]] int scrub_reframe(struct scrub_run *r, const struct inspection *seen);

#endif
