/* A command for the writer thread of a data directory.
 *
 * That thread makes all changes to the directory's open volumes. Another thread that wants a change fills in a command and posts it
 * (core/writer_inbox.h), and the writer runs it between its batches of writes (append/append_queue.h). Writes travel in the same
 * queue, so struct needle_write embeds a command, which is why this header is public. */
#ifndef DFS_VOLUME_ENGINE_WRITER_CMD_H
#define DFS_VOLUME_ENGINE_WRITER_CMD_H

struct volume;

/* A command is embedded in the object that it acts on. Initialize it to zero, and set `run`. By default, the command runs only when
 * no write is in flight in the whole directory. */
struct writer_cmd {
    struct writer_cmd *next;
    void (*run)(struct writer_cmd *cmd); /* called on the writer thread; it may free the command */
    /* If set, the command waits only for the writes of this volume, which must live until the command runs. */
    struct volume *volume;
    bool at_once;                        /* run the command at once, without waiting for any writes in flight */
};

#endif
