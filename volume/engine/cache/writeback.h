/* Dirty pages, bounded and paced: the answer to the write cliff.
 *
 * A store that only writes fills the page cache until the kernel stops every writer for seconds.  Here each disk location has a
 * window of bytes that may be written and not yet on the disk.  The writer thread reports what it wrote; one flusher thread starts
 * write-back in steps of 1 to 2 MB behind it (sync_file_range) and waits for old steps.  The writer asks before it writes, and puts
 * a batch aside while there is no room for it: that keeps the window.  Before that, admission stops: bodies are not read from
 * sockets until there is room, first come first served, so that a slow disk slows its clients instead of filling the memory.
 * Nothing here waits under a mutex.
 *
 * In `paced` mode each window is closed with an fdatasync, at the latest after a second, so that at most one window of
 * acknowledged bytes can be lost.  An error of sync_file_range or fdatasync is a failed flush: the volume is told. */
#ifndef DFS_VOLUME_ENGINE_CACHE_WRITEBACK_H
#define DFS_VOLUME_ENGINE_CACHE_WRITEBACK_H

#include <stdint.h>

#include "net/metrics.h"
#include "net/sys/loop.h"

struct writeback;
struct writeback_use;

#define WRITEBACK_WINDOW_MIN (4u * 1024u * 1024u)
#define WRITEBACK_AGE_DEFAULT_MS 1000u

struct disk_monitor;

struct writeback_options {
    const char *name;       /* thread name */
    uint64_t window_bytes;  /* -dirtyMB; at least WRITEBACK_WINDOW_MIN */
    bool datasync;          /* close each window of any file with fdatasync (paced) */
    uint32_t max_age_ms;    /* of dirty bytes before they are flushed anyway; 0 = WRITEBACK_AGE_DEFAULT_MS */
    struct disk_monitor *monitor; /* is told of each flush; may be NULL */
};

/* One file that is written to; embedded in its owner (a volume generation), all of it private but on_error.  Must be detached
 * before the fd is closed. */
struct writeback_file {
    int fd;
    /* Bytes before waited_pos are on the disk, before started_pos on their way, before written_pos in the page cache. */
    uint64_t started_pos, waited_pos, written_pos;
    /* The oldest dirty byte is of dirty_since_ns, or once waited_pos has reached mark_pos, of mark_ns. */
    uint64_t dirty_since_ns, mark_pos, mark_ns;
    struct writeback *wb;
    struct writeback_file *next, *prev; /* dirty files, least recently served first */
    bool listed;
    bool datasync;     /* some of the dirty bytes were promised to be flushed soon */
    bool busy;         /* the flusher uses fd, without the lock */
    bool awaited;      /* somebody waits until it does not: the flusher begins nothing more with it */
    struct writeback_use *uses; /* flushes that are under way: the flusher's, and calls of writeback_datasync() */
    uint64_t uses_begun;
    int failed;        /* the code of a flush that failed: from then on its bytes are not counted */
    /* On the flusher thread, once, when a flush of this file failed.  May be NULL.  Must not detach. */
    void (*on_error)(struct writeback_file *f, int rc);
};

/* Starts the flusher thread.  DFS_ENOMEM, DFS_ENOTHREAD. */
int writeback_new(const struct writeback_options *o, struct writeback **out);
/* Every file detached, no waiter left. */
void writeback_free(struct writeback *wb);

/* pos: where the next byte is written; all before it counts as clean.  Set f->on_error first. */
void writeback_attach(struct writeback *wb, struct writeback_file *f, int fd, uint64_t pos);
/* Waits until the flusher has let go of it.  What is still dirty is dirty no more for us: sync first where that matters.  Not on
 * a loop thread. */
void writeback_detach(struct writeback_file *f);

/* The writer wrote up to pos; a pos below the last one means that the file was cut.  datasync: until all of the file is clean, only
 * an fdatasync makes it so, as with the option; whole records must end at pos then.  Writer thread. */
void writeback_wrote(struct writeback_file *f, uint64_t pos, bool datasync);
/* The one way to fdatasync a file that is written to: 0 = all that was written before is on the disk; DFS_EIO and the like = it is
 * not known to be, now and for ever.  The kernel tells an error once for each open file, so when the flusher or another call of
 * this function met it, an fdatasync beside or after that says 0 for bytes that are lost: each waits for the others that are under
 * way, and one error counts for all.  wb is that of the file's location; with NULL, or for a file that is not attached (any more),
 * it is a bare fdatasync of fd.  on_error is not called: the caller tells the volume.  Not on a loop thread. */
[[nodiscard]] int writeback_datasync(struct writeback *wb, struct writeback_file *f, int fd);
/* All bytes of f up to pos are on the disk (the writer did its own fdatasync). */
void writeback_synced(struct writeback_file *f, uint64_t pos);

/* Around a write past the cache, which tells as much as a flush about a disk that is slow or stands still.  Any thread. */
uint64_t writeback_direct_begins(struct writeback *wb);
void writeback_direct_ends(struct writeback *wb, uint64_t began_ns);
/* The clock_mono_ms() at which a flush or such a write has last ended.  Any thread. */
uint64_t writeback_flushed_ms(const struct writeback *wb);

/* Whether the writer may write n more bytes now, so that no more than the window is ever dirty.  False: on_cleaner is called once
 * when less is dirty; then ask again.  What is more than the whole window may be written when nothing is dirty.  all: up to the
 * whole window, else three quarters of it: small writes go on beside a file of gigabytes.  in_flight: bytes that other
 * threads are writing; they count as dirty, and the writer must also ask again when they complete.  Writer thread. */
bool writeback_may_write(struct writeback *wb, uint64_t n, uint64_t in_flight, bool all);
/* on_cleaner: any thread, under a lock: only to wake the writer.  Before the writer asks for the first time. */
void writeback_set_writer(struct writeback *wb, void (*on_cleaner)(void *arg), void *arg);

/* The lanes in which bodies wait to be let in.  Each has a share of the window (bulk a half, the others a quarter), lanes with
 * somebody at the gate take turns by bytes, and nobody waits for the bytes of another lane to come: neither small writes for large
 * ones, nor replica writes for those that start such. */
enum writeback_lane {
    WRITEBACK_SMALL,
    WRITEBACK_PRIVILEGED,
    WRITEBACK_BULK,
    WRITEBACK_PRIVILEGED_BULK,
    WRITEBACK_LANES,
};

/* Admission of n body bytes that are about to come, at most a quarter of the window: the brake that keeps a slow disk from filling
 * the memory with bodies.  True: go on; the bytes count against the window until writeback_return().  False: w is queued, and
 * w->msg.run is posted to w->loop when they are admitted.  w->loop, w->lane, w->begun and w->msg.run are the caller's.
 *
 * First come, first served within a lane, but bodies that have begun before those that have not.  Whoever waits must hold no
 * admission, or all may wait for each other.  Loop threads. */
struct writeback_waiter {
    struct loop_msg msg;
    struct loop *loop;
    struct writeback_waiter *next, *prev;
    uint64_t bytes, since_ns;
    enum writeback_lane lane;
    bool begun; /* a part of the body is here */
    bool queued, posted;
};
bool writeback_admit(struct writeback *wb, struct writeback_waiter *w, uint64_t n);
/* Takes back a w that waits: true, and run will not be called.  False: it was admitted before (or never asked): if it is posted
 * still, run comes and has to return the bytes, so w must live until then.  The loop that asked. */
bool writeback_cancel(struct writeback *wb, struct writeback_waiter *w);
/* n admitted bytes are held no longer: they were reported by writeback_wrote(), or will not come soon.  Each admitted byte is
 * returned exactly once.  Any thread. */
void writeback_return(struct writeback *wb, uint64_t n, enum writeback_lane lane);

struct writeback_stats {
    uint64_t dirty_bytes, window_bytes, admitted_bytes;
    uint64_t paced_ns; /* time that uploads and the writer were held back, summed */
    uint64_t waiting;  /* uploads held back now */
    uint64_t flush_errors;
    uint64_t stalled_ns; /* for so long flushes are under way, and none has ended */
    const struct metric_histogram *flush_seconds; /* of the flusher, syncs and direct writes; lives as long as wb */
};
void writeback_stats(const struct writeback *wb, struct writeback_stats *out);

#endif
