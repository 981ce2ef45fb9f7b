/* What the parts of opening a volume share: volume_load.c (files and state), volume_straight.c (rows that cover the data),
 * volume_repair.c (rows that do not), volume_gap.c (bytes that no row covers), idx_rewrite.c, load_flush.c.  Internal to the
 * engine; loader thread. */
#ifndef DFS_VOLUME_ENGINE_OPEN_VOLUME_LOAD_H
#define DFS_VOLUME_ENGINE_OPEN_VOLUME_LOAD_H

#include <stdint.h>

#include "needle/idx.h"
#include "needle/superblock.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/open/dat_scan.h"

/* Bytes of .idx read at once: a whole number of rows of either width. */
#define IDX_PIECE_BYTES (IDX_ROW_BYTES_4 * IDX_ROW_BYTES_5 * 3855u)

/* Where the map comes from; each is tried when the one before failed by an error of the map's own. */
enum load_map {
    LOAD_MAP_KEPT,   /* leveldb: what was closed cleanly is used */
    LOAD_MAP_EMPTY,  /* leveldb: all from the .idx */
    LOAD_MAP_MEMORY, /* whatever the options say: better served from memory than not at all */
};

/* What the volume's checkpoint is worth. */
enum load_ckp {
    CKP_UNUSABLE, /* not read yet, unreadable, or it does not fit the files */
    CKP_MISSING,  /* there is no such file; volumes that dfs has written always have one */
    CKP_FITS,     /* load.ckp holds */
};

struct load {
    struct volume *v;
    enum load_map map_from;
    bool again;              /* it was open before: the writer may be looking at it */
    bool map_failed;         /* the map could not even be opened */
    char why[256];           /* why it cannot be opened */
    int fd, idx_fd;
    struct deferred *deferred; /* owned; NULL unless the .dat has an unfinished in-place vacuum */
    bool can_write;          /* files and folder: else nothing is repaired */
    bool unflushed;          /* the disk does not take what was found */
    bool map_doubtful;       /* leveldb: a flush had failed, so its files may lack something, too */
    struct superblock sb;
    struct volume_vif vif;
    uint64_t first_pos;      /* end of the superblock, and of the table of stubs */
    uint64_t dat_bytes;      /* shrinks when a torn tail is cut */
    uint64_t modified_s;
    uint64_t preallocated_bytes;
    uint64_t idx_bytes;
    unsigned width;          /* of the rows in the file; 0 = they cannot be read */
    unsigned width_out;      /* what the volume goes on with */
    enum load_ckp ckp_state;
    struct volume_checkpoint ckp;
    struct volume_checkpoint found_ckp; /* as it was read, whether or not it fits; zeroed if there is none */
    bool index_is_checkpointed; /* the .idx begins with the entries of found_ckp, which is of this revision */
    bool index_has_changed;     /* it is long enough for those entries, but fails their CRC */
    uint64_t lost_end;       /* see struct volume */
    uint64_t synced_to;      /* as far as a checkpoint knows, so nothing in front of it is torn */
    bool all_rows;           /* of that checkpoint are here: what has none in front of synced_to was nobody's then, too */
    struct volume_checkpoint lost; /* one that says of this .dat that it was longer; dat_bytes 0 = none */
    bool lost_rows_kept;
    uint64_t verify_from;    /* rows whose records stand here or behind are compared with them */
    uint64_t unsynced_from;  /* from here on a power cut may have torn what was written; UINT64_MAX: it is not to blame */
    struct needle_map *map;
    uint64_t map_rows;       /* leveldb: so many rows are in it already */
    uint64_t rows_applied;
    uint64_t saved_bytes;    /* see struct volume_gen */
    uint32_t idx_crc;        /* of idx_bytes */
    uint64_t last_append_ns;
    struct dat_scan scan;
    bool damaged;            /* something was found that must not be repaired */
    bool put_off;            /* or only cannot be now, for want of room or of write permission */
    bool lacks_room;         /* a repair has failed because the disk is full */
    bool keeps_anew;         /* a crash left whole records between torn ones: kept aside, however much earlier crashes left */
    bool no_new_idx;         /* damage was left at the end of the .dat, or the .idx could not be written anew: what an empty
                              * one leaves out would pass for recent */
    char reason[256];
};

static inline bool load_has_ckp(const struct load *l)
{
    return l->ckp_state == CKP_FITS;
}

/* Whether the .dat may be changed at pos. What an in-place vacuum has mapped must stay as the map describes it. */
static inline bool load_may_change(const struct load *l, uint64_t pos)
{
    return l->can_write && (l->deferred == NULL || pos >= l->deferred->new_end);
}

/* ---- load_remark.c ---- */
/* A first remark is kept as the volume's reason. */
void load_remark(struct load *l, bool damaged, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Why the volume is not opened; returns rc. */
int load_broken(struct load *l, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* ---- load_deferred.c ---- */
/* If the open .dat has DEFERRED_FLAG, reads its superblock and its map, which the caller frees. Otherwise *out is
 * NULL. DFS_ECORRUPT if B.cpo or B.cpm is missing or damaged, DFS_ENOMEM, or the error of a file call. */
int load_reopen_deferred(struct volume *v, int dat_fd, bool may_write, struct superblock *sb, struct deferred **out);

/* ---- load_superblock.c ---- */
/* Sets vif.  A file that cannot be read counts as missing, and the volume as damaged. */
void load_read_vif(struct load *l);
/* Sets sb and first_pos, once the .dat is open and the .vif is read.  Fails by load_broken(). */
int load_read_superblock(struct load *l);

/* ---- load_index.c ---- */
/* Applies a row to the map; pos 0 = a tombstone without a place. */
int load_apply(struct load *l, const struct idx_row *row);
/* The same, for load_each_row(). */
int load_apply_row(struct load *l, const struct idx_row *row, void *arg);
/* An empty map in the place of the one there is. */
int load_new_map(struct load *l, bool empty);
/* Reads the .idx from byte `from` to `to` piece by piece.  fn's non-zero return ends it and is returned. */
int load_each_row(struct load *l, uint64_t from, uint64_t to, int (*fn)(struct load *l, const struct idx_row *row, void *arg),
                  void *arg);

/* Row number i of the file, were its rows of that width. */
int load_row_at(struct load *l, unsigned width, uint64_t i, struct idx_row *row);

/* ---- load_table.c ---- */
/* Calls fn, which may be NULL, with the right index entry of each stub, and sets *differs if the .idx does not begin with those.
 * It raises last_append_ns to the time of the newest stub.  fn's non-zero return ends it and is returned. */
int load_table_entries(struct load *l, int (*fn)(struct load *l, const struct idx_row *row, void *arg), void *arg, bool *differs);
/* Sets saved_bytes, when the index is settled. */
int load_measure_table(struct load *l);

/* ---- load_flush.c ---- */
/* What was found is on the disk, or it is not written to (unflushed).  Before anything of it is read.  DFS_ENOMEM. */
[[nodiscard]] int load_flush_found(struct load *l);

/* ---- load_digest.c ---- */
/* Sets up the volume's digest state; g is about to be published.  What cannot be read leaves the digest unknown. */
void load_digest_state(struct load *l, const struct volume_gen *g);

/* ---- volume_straight.c ---- */
/* Nobody deletes with a size: what is left of the row of an empty file would delete it.  Only the record tells what it was. */
static inline bool load_row_torn(const struct idx_row *row)
{
    return (int32_t)row->size < 0 && row->size != IDX_SIZE_TOMBSTONE;
}

/* Whether a row of size 0 points at what must be a tombstone: its own mark was torn away.  DFS_EIO. */
int load_hides_tombstone(struct load *l, const struct idx_row *row, bool *yes);

/* Continues *crc over bytes [from, to) of the .idx. */
int load_crc_of_idx(struct load *l, uint64_t from, uint64_t to, uint32_t *crc);

/* *straight: the rows cover the data exactly and the map is built; else nothing is changed but the map. */
int load_straight(struct load *l, bool *straight);

/* ---- load_loss.c ---- */
/* Sets the loss mark in found_ckp and on the disk, if acknowledged writes are gone.  Call it after load_straight(), and before
 * any repair.  The errors are those of reading the .idx. */
int load_find_loss(struct load *l, bool straight);
/* Judges a complete record beyond the index, whose key had the value `before`.  If it is not what dfs has written and a peer may
 * have the original, this sets the loss mark and returns true. */
bool load_reject_changed_record(struct load *l, uint64_t pos, const struct needle_scan_item *item, bool deletes,
                                const struct needle_value *before);
/* Encodes the tombstone for an entry's record, and returns its length, or 0 if the record cannot be read.  The time is the earliest
 * that the tombstone can have had: a later one might win against a peer's later file. */
size_t load_make_tombstone(struct load *l, const struct idx_row *entry, uint8_t out[NEEDLE_TOMBSTONE_MAX]);
/* Whether the tombstone `item` repeats the cookie and the checksum of the entry's record; false if that cannot be read. */
bool load_tombstone_fits(struct load *l, const struct needle_scan_item *item, const struct idx_row *entry);
/* Whether the volume is neither replicated nor coded. */
bool load_is_sole_replica(const struct load *l);

/* ---- volume_repair.c ---- */
/* The rows do not cover the data: finds out what is there, builds the map, cuts a torn tail, writes the .idx anew. */
[[nodiscard]] int load_repair(struct load *l);

/* ---- idx_rewrite.c: an .idx written beside the old one ---- */
struct idx_rewrite {
    struct load *load;
    int fd;
    uint8_t *buf;
    size_t buf_n;
    uint64_t bytes;
    uint32_t crc;
    bool is_in_place; /* there is no room for a second file: the entries beyond the checkpoint are replaced in the old one */
    uint8_t *tail;    /* those entries, until the commit */
    size_t tail_cap;
};
int idx_rewrite_open(struct load *l, struct idx_rewrite *w);
[[nodiscard]] int idx_rewrite_row(struct idx_rewrite *w, const struct idx_row *row);
/* Rows of the old file as they are: its first n bytes. */
[[nodiscard]] int idx_rewrite_prefix(struct idx_rewrite *w, uint64_t n);
/* Synced, renamed over the .idx, folder synced; the load goes on with it. */
[[nodiscard]] int idx_rewrite_commit(struct idx_rewrite *w);
void idx_rewrite_discard(struct idx_rewrite *w);

/* ---- volume_gap.c: what stands in bytes that no row covers ---- */
enum gap_find {
    GAP_RECORD,  /* reached by stepping from a known boundary */
    GAP_BAD,     /* likewise, and its data do not verify */
    GAP_RESYNC,  /* found after damage; from it on everything verifies up to the next known boundary */
};
/* on_record: the record may not be believed. */
#define GAP_REFUSED 1
struct gap_sink {
    /* recent: it stands behind all rows. */
    int (*on_record)(void *arg, enum gap_find find, uint64_t pos, const struct needle_scan_item *item, bool recent);
    int (*on_filler)(void *arg, uint64_t pos, uint32_t body_bytes); /* dead bytes were covered */
    void *arg;
};
/* The gap [from, to); to is where a row's record begins, or the end of the file.  A torn tail is cut (l->dat_bytes). */
int load_scan_gap(struct load *l, uint64_t from, uint64_t to, const struct gap_sink *sink);

/* ---- volume_cut.c ---- */
/* Keeps [from, to) in a file of its own as far as the bound allows: *kept says whether all of it. */
[[nodiscard]] int load_save_aside(struct load *l, uint64_t from, uint64_t to, bool *kept);
uint64_t load_keep_left(const struct load *l);
/* What opening changed in the .dat is on the disk.  If not, it is served as it is, nothing is written that points at it, and
 * the next opening knows. */
void load_sync_dat(struct load *l);
/* Cuts the .dat at `pos`. */
[[nodiscard]] int load_cut(struct load *l, uint64_t pos);
/* The same where nothing but zeros stands from `pos` on, and says so. */
[[nodiscard]] int load_cut_zeros(struct load *l, uint64_t pos);
/* Covers dead bytes [from, to) with fillers and tells each. */
[[nodiscard]] int load_fill(struct load *l, uint64_t from, uint64_t to, const struct gap_sink *sink);

#endif
