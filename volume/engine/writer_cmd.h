/* A command in the queue of a data directory's writer thread. struct needle_write embeds it. */
#ifndef DFS_VOLUME_ENGINE_WRITER_CMD_H
#define DFS_VOLUME_ENGINE_WRITER_CMD_H

struct volume;

/* Embedded in the object that the command acts on. Initialize it to zero, and set run. */
struct writer_cmd {
    struct writer_cmd *next;
    void (*run)(struct writer_cmd *cmd); /* writer thread; may free the struct */
    struct volume *volume;               /* wait only for this volume, which must live until then; NULL = for the whole directory */
    bool at_once;                        /* run without waiting */
};

#endif
