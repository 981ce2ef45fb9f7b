/* One pass of scrub over one volume; shared by scrub_pass.c and the files named below.  Internal to the engine.
 *
 * It looks at the volume as that was at one moment: its rows up to then, and the digest that the writer had kept of them. */
#ifndef DFS_VOLUME_ENGINE_SCRUB_SCRUB_RUN_H
#define DFS_VOLUME_ENGINE_SCRUB_SCRUB_RUN_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/replica/meta_sums.h"
#include "volume/engine/replica/version_id.h"
#include "volume/engine/scrub/direct_reader.h"
#include "volume/engine/store_health.h"

/* What a pass mends at most; the rest is left for the next one. */
#define SCRUB_SUSPECTS_MAX   65536u
#define SCRUB_CANDIDATES_MAX 8u

enum record_state {
    RECORD_INTACT, /* as far as it can tell by itself */
    RECORD_BAD_DATA,
    RECORD_BAD_FRAME, /* its header is not its row's, or its lengths contradict each other */
    RECORD_UNREADABLE,
    RECORD_MISSING, /* its place is outside the file */
};

/* What stands at the place of a row. */
struct inspection {
    struct idx_row row;
    enum record_state state;
    struct version_id id; /* key and size are the row's */
    uint64_t hash;        /* of id */
    uint32_t data_crc;    /* of RECORD_BAD_DATA */
    uint16_t meta_sum;
    bool header_agrees;
};

/* What a record may become: that of a sister, perhaps with some fields as they are here. */
enum local_field { LOCAL_TIME = 1 << 0, LOCAL_COOKIE = 1 << 1 };
struct candidate {
    uint64_t hash;
    uint16_t meta_sum;
    uint8_t local_fields;
    bool keeps;     /* it stays as it is */
    bool corroborated; /* what is left of the record here says that this is the same version */
};

struct suspect {
    struct inspection seen;
    bool live;
    bool meta_covered;     /* the kept labels cover it */
    bool peer_unreachable; /* a sister has not answered */
    uint8_t candidate_count, chosen;
    struct candidate candidates[SCRUB_CANDIDATES_MAX]; /* of a live one; the last one keeps */
    uint32_t next;                            /* live one of its bucket, counted from 1; 0 = none */
};

struct scrub_bucket {
    uint64_t kept;   /* by the writer */
    uint64_t found;  /* the sum over the live records that are not in doubt */
    uint32_t suspects; /* the first, as `next` */
    bool adds_up;    /* with what is chosen */
    bool disputed;   /* a sister has a record otherwise */
    bool peer_unreachable;             /* a sister has not answered */
    uint16_t meta_sums, gap_meta_sums; /* the sums over all records but the live ones in doubt */
    bool meta_adds_up;
    bool meta_unread;   /* a dead record shows none */
    bool meta_accepted; /* the files are, against the kept sum */
};

struct scrub_run {
    struct scrub_pass *pass;
    struct volume *volume;
    struct volume_gen *gen;
    struct direct_reader dat, idx;
    struct superblock sb;
    uint64_t rows, newest_ns, inherited_ns;
    uint8_t *live; /* a bit for each row */
    bool index_intact;
    bool contiguous; /* each record begins where the one before ends: no row's place reaches into another's */
    bool summed;
    struct meta_sums meta_sums; /* as the writer has kept them */
    struct scrub_bucket buckets[DIGEST_BUCKETS];
    struct suspect *suspects;
    uint32_t suspect_count, suspect_cap;
    bool overflows; /* there are more */
    uint64_t intact_count;
    uint32_t failed_fetches; /* in a row */
};

static inline uint64_t scrub_record_bytes(const struct scrub_run *r, const struct idx_row *row)
{
    return needle_record_bytes(r->gen->version, idx_row_deletes(row) ? 0 : row->size);
}

static inline uint16_t *scrub_meta_sum_for(struct scrub_run *r, const struct suspect *d)
{
    struct scrub_bucket *b = &r->buckets[digest_bucket_of(d->seen.row.key)];

    return d->meta_covered ? &b->meta_sums : &b->gap_meta_sums;
}

static inline bool suspect_is_repairable(const struct suspect *d)
{
    return !d->live || !d->candidates[d->chosen].keeps;
}

/* ---- scrub_rows.c ---- */
/* Opens the files, checks the index, and finds out which rows are live.  r has pass and volume, and is else zeroed. */
int scrub_index_open(struct scrub_run *r);
void scrub_index_close(struct scrub_run *r); /* also after a failure */
/* Calls fn for the rows of the pass's part that have a place; d is zeroed but for `live` and `labelled`.  What it
 * returns other than 0 ends the walk, and is returned. */
typedef int scrub_entry_fn(struct scrub_run *r, const struct idx_row *row, struct suspect *d);
int scrub_each_entry(struct scrub_run *r, scrub_entry_fn *fn);

/* ---- scrub_files.c ---- */
/* What another process has done to the files. */
struct file_changes {
    bool idx_replaced; /* or removed: the writer's file no longer has that name */
    bool idx_truncated;
    uint64_t idx_appended, dat_appended; /* bytes */
};
/* Of a volume that is not loading.  The errors of volume_try_on_writer(). */
int scrub_find_changes(struct volume *v, struct file_changes *out);
/* Truncates both files to what the writer has written, durably; the end of the .dat is saved first (volume_cut.h).  DFS_ENOSPC: it
 * does not fit.  DFS_EBUSY: the .dat still grows.  DFS_EREADONLY, DFS_ESTALE, DFS_EIO. */
int scrub_remove_appended(struct scrub_run *r);

/* ---- scrub_inspect.c ---- */
/* The errors of direct_reader_read(). */
int scrub_inspect(struct scrub_run *r, const struct idx_row *row, struct inspection *out);
/* Whether a record of this volume can have that append time. */
bool scrub_time_is_possible(const struct scrub_run *r, uint64_t time_ns);
/* Adds a copy of d, or notes that there are too many.  DFS_ENOMEM. */
int scrub_add_suspect(struct scrub_run *r, const struct suspect *d);

/* ---- scrub_choose.c ---- */
/* Asks the sisters, and decides what each live record in doubt is to become. */
int scrub_choose(struct scrub_run *r);
/* The bytes of what was chosen, malloc'd.  DFS_ENOTFOUND: nobody has it any more. */
int scrub_fetch_chosen(struct scrub_run *r, const struct suspect *d, uint8_t **record);

/* ---- scrub_write.c.  DFS_EREADONLY; DFS_ESTALE; DFS_EIO: the disk does not take it; DFS_ECORRUPT: it might harm another ---- */
/* These return when the disk has the bytes, and shows them. */
int scrub_write(struct scrub_run *r, uint64_t pos, const uint8_t *bytes, uint64_t n);
/* Makes a dead record or a tombstone one that a scan steps over as it should.  Its data stay. */
int scrub_reframe(struct scrub_run *r, const struct inspection *seen);

#endif
