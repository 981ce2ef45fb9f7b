/* Names that an operator chooses freely: data centers, racks, server ids and disk types.  They are compared, logged and sent in
 * protobuf strings, so they are kept as printable UTF-8 of bounded length.  Pure; any thread. */
#ifndef DFS_NEEDLE_LABEL_H
#define DFS_NEEDLE_LABEL_H

#include "needle/bytes.h"

#define LABEL_MAX 200u
#define DISK_TYPE_NAME_MAX 63u
#define DISK_TYPE_DEFAULT_NAME "hdd"
#define DISK_TYPE_JOURNAL_NAME "dfs-journal" /* reserved for -journalDir */

/* Writes the name as a string of less than cap bytes; cap is at least 16.  Control characters and bytes that are not UTF-8 become
 * %xx.  A name that is too long is truncated and ends with its checksum, so that different names stay different.  Applied to its
 * own result it changes nothing. */
void label_text(struct bytes name, char *out, size_t cap);

/* The canonical name of a disk type, as heartbeats carry it: label_text() in lower case, and "" for hdd. */
void disk_type_name(struct bytes given, char out[DISK_TYPE_NAME_MAX + 1]);

/* A canonical name as people read it: "hdd" for "". */
static inline const char *disk_type_shown(const char *name)
{
    return name[0] != '\0' ? name : DISK_TYPE_DEFAULT_NAME;
}

/* Whether a canonical name is that of a journal directory. */
static inline bool disk_type_is_journal(const char *name)
{
    return strcmp(name, DISK_TYPE_JOURNAL_NAME) == 0;
}

#endif
