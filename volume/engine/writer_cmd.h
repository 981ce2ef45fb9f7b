/* A place in the queue of a data folder's writer thread.  A plain value, which struct needle_write embeds. */
#ifndef DFS_VOLUME_ENGINE_WRITER_CMD_H
#define DFS_VOLUME_ENGINE_WRITER_CMD_H

#include <stdbool.h>

struct volume;

/* Something for the writer thread.  Embedded in what it is about; zeroed but for run. */
struct writer_cmd {
    struct writer_cmd *next;
    void (*run)(struct writer_cmd *cmd); /* writer thread; may free the struct */
    struct volume *volume; /* waits for this volume alone, which must live until then; NULL = for the whole location */
    bool at_once;          /* waits for nothing */
};

#endif
