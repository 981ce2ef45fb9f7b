/* One pass of scrub over one volume; shared by scrub_pass.c and the files named below.  Internal to the engine.
 *
 * It looks at the volume as that was at one moment: its rows up to then, and the digest that the writer had kept of them. */
#ifndef DFS_VOLUME_ENGINE_CARE_SCRUB_RUN_H
#define DFS_VOLUME_ENGINE_CARE_SCRUB_RUN_H

#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/care/platter.h"
#include "volume/engine/copy/labels.h"
#include "volume/engine/copy/version_id.h"
#include "volume/engine/store_care.h"

/* What a pass mends at most; the rest is left for the next one. */
#define SCRUB_DOUBTS_MAX 65536u
#define SCRUB_CHOICES_MAX 8u

enum record_state {
    RECORD_SOUND,     /* as far as it can tell by itself */
    RECORD_BAD_DATA,
    RECORD_BAD_FRAME, /* its header is not its row's, or its lengths contradict each other */
    RECORD_UNREADABLE,
    RECORD_MISSING,   /* its place is outside the file */
};

/* What stands at the place of a row. */
struct sighting {
    struct idx_row row;
    enum record_state state;
    struct version_id id; /* key and size are the row's */
    uint64_t hash;        /* of id */
    uint32_t data_crc;    /* of RECORD_BAD_DATA */
    uint16_t label;
    bool header_agrees;
};

/* What a record may become: that of a sister, perhaps with some fields as they are here. */
enum graft { GRAFT_TIME = 1 << 0, GRAFT_COOKIE = 1 << 1 };
struct choice {
    uint64_t hash;
    uint16_t label;
    uint8_t grafts;
    bool keeps;     /* it stays as it is */
    bool witnessed; /* what is left of the record here says that this is the same version */
};

struct doubt {
    struct sighting seen;
    bool live;
    bool labelled; /* the kept labels cover it */
    bool unasked;  /* a sister has not answered */
    uint8_t choice_count, chosen;
    struct choice choices[SCRUB_CHOICES_MAX]; /* of a live one; the last one keeps */
    uint32_t next;                            /* live one of its bucket, counted from 1; 0 = none */
};

struct scrub_bucket {
    uint64_t kept;   /* by the writer */
    uint64_t found;  /* the sum over the live records that are not in doubt */
    uint32_t doubts; /* the first, as `next` */
    bool adds_up;    /* with what is chosen */
    bool disputed;   /* a sister has a record otherwise */
    bool unasked;    /* a sister has not answered */
    uint16_t labels, gap_labels; /* the sums over all records but the live ones in doubt */
    bool labels_add_up;
    bool labels_unread; /* a dead record shows none */
    bool labels_believed; /* the files are, against the kept sum */
};

struct scrub_run {
    struct scrub_pass *pass;
    struct volume *volume;
    struct volume_gen *gen;
    struct platter dat, idx;
    struct superblock sb;
    uint64_t rows, newest_ns, inherited_ns;
    uint8_t *live; /* a bit for each row */
    bool index_sound;
    bool tiles;    /* each record begins where the one before ends: no row's place reaches into another's */
    bool summed;
    struct labels labels; /* as the writer has kept them */
    struct scrub_bucket buckets[COPY_BUCKETS];
    struct doubt *doubts;
    uint32_t doubt_count, doubt_cap;
    bool overflows; /* there are more */
    uint64_t sound_count;
    uint32_t failed_fetches; /* in a row */
};

static inline uint64_t scrub_record_bytes(const struct scrub_run *r, const struct idx_row *row)
{
    return needle_record_bytes(r->gen->version, idx_row_deletes(row) ? 0 : row->size);
}

static inline uint16_t *scrub_labels_for(struct scrub_run *r, const struct doubt *d)
{
    struct scrub_bucket *b = &r->buckets[copy_bucket_of(d->seen.row.key)];

    return d->labelled ? &b->labels : &b->gap_labels;
}

static inline bool doubt_has_cure(const struct doubt *d)
{
    return !d->live || !d->choices[d->chosen].keeps;
}

/* ---- scrub_rows.c ---- */
/* Opens the files, checks the index, and finds out which rows are live.  r has pass and volume, and is else zeroed. */
int scrub_rows_open(struct scrub_run *r);
void scrub_rows_close(struct scrub_run *r); /* also after a failure */
/* Calls fn for the rows of the pass's part that have a place; d is zeroed but for `live` and `labelled`.  What it
 * returns other than 0 ends the walk, and is returned. */
typedef int scrub_row_fn(struct scrub_run *r, const struct idx_row *row, struct doubt *d);
int scrub_each_row(struct scrub_run *r, scrub_row_fn *fn);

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

/* ---- scrub_look.c ---- */
/* The errors of platter_read(). */
int scrub_look(struct scrub_run *r, const struct idx_row *row, struct sighting *out);
/* Whether a record of this volume can have that append time. */
bool scrub_time_is_possible(const struct scrub_run *r, uint64_t time_ns);
/* Adds a copy of d, or notes that there are too many.  DFS_ENOMEM. */
int scrub_doubt(struct scrub_run *r, const struct doubt *d);

/* ---- scrub_choose.c ---- */
/* Asks the sisters, and decides what each live record in doubt is to become. */
int scrub_choose(struct scrub_run *r);
/* The bytes of what was chosen, malloc'd.  DFS_ENOTFOUND: nobody has it any more. */
int scrub_fetch_chosen(struct scrub_run *r, const struct doubt *d, uint8_t **record);

/* ---- scrub_write.c.  DFS_EREADONLY; DFS_ESTALE; DFS_EIO: the disk does not take it; DFS_ECORRUPT: it might harm another ---- */
/* These return when the disk has the bytes, and shows them. */
int scrub_write(struct scrub_run *r, uint64_t pos, const uint8_t *bytes, uint64_t n);
/* Makes a dead record or a tombstone one that a scan steps over as it should.  Its data stay. */
int scrub_reframe(struct scrub_run *r, const struct sighting *seen);

#endif
