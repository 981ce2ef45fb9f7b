/* The version table, a volume's .ver file, repeats the cookie, checksum and time of each record, in the order of the .dat.
 *
 * A delete needs all three: it checks the cookie, and subtracts a hash of the three from the digest by which replicas are compared.
 * In the record they are at both ends of the data, so reading them there takes two seeks.  One page of the table has them for 128
 * records.  Only volumes with the data of gateways, which delete records in bulk, have a table.
 *
 * The table is a cache.  It is never flushed, it may lack any record, and no failure of it is an error: the caller then reads the
 * record.  The writer appends to it, and vacuum and scrub build a new one from the records that they read anyway.  Internal to the
 * engine. */
#ifndef DFS_VOLUME_ENGINE_FILES_VERSION_TABLE_H
#define DFS_VOLUME_ENGINE_FILES_VERSION_TABLE_H

#include <stdint.h>

#include "volume/engine/records/version_id.h"

#define VERSION_TABLE_SUFFIX  ".ver"
/* The name of a table that is being built consists of the volume's name, this infix, and the revision of the .dat, which rises with
 * each vacuum. */
#define VERSION_BUILDER_INFIX ".ver-"

#define VERSION_TABLE_ENTRY_BYTES 32u
#define VERSION_PAGE_ENTRIES      128u

struct version_builder;
struct version_table;
struct volume;

struct version_entry {
    uint64_t pos; /* of the record */
    struct version_id id;
    uint32_t data_bytes;
};

/* Returns whether g, a volume's open data file, is of a kind that has a version table.  Any thread. */
bool version_table_applies(const struct volume_gen *g);

/* ---- reading; the calls block ---- */

/* A reader for many lookups, which keeps the file open.  The caller zeroes it and sets `gen`.  One thread at a time. */
struct version_table_reader {
    const struct volume_gen *gen;

    /* private */
    bool is_open;
    int fd;
    uint64_t window; /* the part of the file that was prefetched last */
    uint32_t count;  /* the number of entries in `page` */
    uint8_t page[VERSION_PAGE_ENTRIES * VERSION_TABLE_ENTRY_BYTES];
};

/* Finds the record of an index entry.  Returns false if the table lacks it. */
bool version_table_read(struct version_table_reader *r, const struct idx_row *row, struct version_entry *out);
void version_table_reader_release(struct version_table_reader *r);
/* Like version_table_read(), for a single lookup without a reader.  Any thread that may block. */
bool version_table_find(const struct volume_gen *g, const struct idx_row *row, struct version_entry *out);

/* ---- writing; writer thread ---- */

/* Adds the entry of a record that has become visible to readers.  Lookups find the entry at once, but it may stay in memory until
 * later entries are written. */
void version_table_append(const struct volume_gen *g, uint64_t pos, const struct needle *n);
/* Writes the entries that are only in memory. */
void version_table_write_pending(const struct volume_gen *g);

/* ---- building; the calls block, and accept NULL ---- */

/* Begins to build a table for that revision of g's volume.  Returns NULL if the volume needs none, or there is no space or
 * permission. */
struct version_builder *version_builder_new(const struct volume_gen *g, uint16_t revision);
/* Adds an entry to the new table.  Entries must come in the order of their records; others are left out. */
void version_builder_add(struct version_builder *b, const struct version_entry *entry);
/* Replaces g's table with the new one, and carries over the entries that the writer has appended beyond its end.  Writer thread. */
void version_builder_install(struct version_builder *b, const struct volume_gen *g);
/* Frees the builder, and removes its file unless that was installed. */
void version_builder_free(struct version_builder *b);

/* Removes the table of a volume.  Any thread that may block. */
void version_table_remove(const struct volume *v);

static inline struct version_entry version_entry_of(uint64_t pos, const struct needle *n)
{
    return (struct version_entry){pos, version_id_of(NEEDLE_V3, n), n->data_bytes};
}

#endif
