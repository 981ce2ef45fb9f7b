/* Times random reads and flushes, and turns the results into verdicts. */
#include "net/sys/latency_probe.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/rand.h"

#define BLOCK_BYTES ((size_t)4096)
#define PAIR_BYTES  (2 * BLOCK_BYTES)

#define READ_PAIRS       16u
#define SLOW_READ_NS     (2 * NS_PER_MS) /* half a rotation at 15,000 rpm, without any seek */
/* In less data, many random positions would be close to each other. */
#define STORED_BYTES_MIN ((uint64_t)128 << 20)

#define SCRATCH_GAP_BYTES ((uint64_t)2 << 20)
#define SCRATCH_BYTES     (READ_PAIRS * SCRATCH_GAP_BYTES)
#define SCRATCH_STRIDE    7u /* shares no factor with READ_PAIRS, so that each pair is read once, and far from the one before */
#define SCRATCH_FREE_MIN  (64 * SCRATCH_BYTES)

#define FLUSHES          8u
#define FAST_FLUSHES_MIN 3u
#define SLOW_FLUSH_NS    (3 * NS_PER_MS) /* a rotation at 15,000 rpm takes 4 ms */

#define SETTLED_RESULTS 4u /* up to so many steady results, the interval is the shortest */

void latency_verdict_add(struct latency_verdict *v, enum latency_result result)
{
    enum disk_latency measured = result == LATENCY_FAST ? DISK_LATENCY_FAST : DISK_LATENCY_SLOW;
    bool is_first = v->latency == DISK_LATENCY_UNKNOWN;

    if (result != LATENCY_NONE)
        v->steady_results = measured == v->latency ? v->steady_results + 1 : 0;
    if (result == LATENCY_NONE || (result == LATENCY_BUSY && !is_first)) {
        v->is_contradicted = false;
        return;
    }
    if (is_first || v->is_contradicted)
        v->latency = measured;
    v->is_contradicted = v->latency != measured;
}

uint32_t latency_verdict_interval(const struct latency_verdict *v, uint32_t limit)
{
    uint32_t interval = 1;

    for (uint32_t i = SETTLED_RESULTS; i < v->steady_results && interval < limit; i++)
        interval *= 2;
    return interval;
}

/* ---- pairs of reads ---- */

struct read_counts {
    unsigned pairs;
    unsigned fast;  /* pairs whose random read was fast */
    unsigned seeks; /* pairs of which only the random read was slow */
};

static bool time_read(const struct latency_probe *p, int fd, uint64_t pos, uint64_t *took_ns)
{
    alignas(BLOCK_BYTES) char block[BLOCK_BYTES];
    size_t got = 0;

    if (!p->on_call(p->arg, DISK_IO_READ))
        return false;
    uint64_t began_ns = clock_mono_ns();
    int rc = disk_read_direct(fd, block, sizeof block, pos, &got);

    *took_ns = clock_mono_ns() - began_ns;
    return rc == 0 && got == sizeof block;
}

/* Reads the block at pos and the next one.  A queue or a lack of CPU time delays both alike, but only the first needs a seek. */
static bool read_pair(const struct latency_probe *p, int fd, uint64_t pos, struct read_counts *c)
{
    uint64_t random_ns = 0;
    uint64_t next_ns = 0;

    if (!time_read(p, fd, pos, &random_ns) || !time_read(p, fd, pos + BLOCK_BYTES, &next_ns))
        return false;
    c->pairs++;
    if (random_ns < SLOW_READ_NS)
        c->fast++;
    else if (next_ns < SLOW_READ_NS)
        c->seeks++;
    return true;
}

static enum latency_result judge_reads(const struct read_counts *c)
{
    if (c->pairs < READ_PAIRS / 2)
        return LATENCY_NONE;
    if (c->fast > c->pairs / 2)
        return LATENCY_FAST;
    return c->seeks > c->pairs / 2 ? LATENCY_SLOW : LATENCY_BUSY;
}

/* ---- stored data ---- */

/* A uniform sample of positions in the volumes.  It has spares for those that lie in holes. */
#define SAMPLE_SIZE (2 * READ_PAIRS)

struct sample {
    const struct latency_probe *probe;
    uint64_t stored_bytes;
    struct position {
        char name[NAME_MAX + 1];
        uint64_t pos;
    } positions[SAMPLE_SIZE];
};

/* Only the older half of a file is used, because the newer one is more likely to be in a cache, or not yet written back. */
static int sample_file(const char *name, void *arg)
{
    struct sample *s = arg;
    const char *suffix = strrchr(name, '.');
    char path[PATH_MAX + NAME_MAX + 2];
    struct stat st;

    if (suffix == NULL || strcmp(suffix, ".dat") != 0)
        return 0;
    if (!s->probe->on_call(s->probe->arg, DISK_IO_METADATA))
        return DFS_ECLOSED;
    snprintf(path, sizeof path, "%s/%s", s->probe->dir, name);
    if (disk_stat_brief(path, &st) != 0 || !S_ISREG(st.st_mode) || (uint64_t)st.st_size < 2 * PAIR_BYTES)
        return 0;
    if (__builtin_add_overflow(s->stored_bytes, st.st_size, &s->stored_bytes))
        return DFS_ETOOBIG;
    for (unsigned i = 0; i < SAMPLE_SIZE; i++) {
        struct position *at = &s->positions[i];
        uint64_t drawn = rand_u64() % s->stored_bytes;

        if (drawn >= (uint64_t)st.st_size)
            continue;
        snprintf(at->name, sizeof at->name, "%s", name);
        at->pos = drawn / 2 / PAIR_BYTES * PAIR_BYTES;
    }
    return 0;
}

static bool read_stored_pair(const struct latency_probe *p, const struct position *at, struct read_counts *c)
{
    char path[PATH_MAX + NAME_MAX + 2];
    int fd = -1;

    snprintf(path, sizeof path, "%s/%s", p->dir, at->name);
    if (!p->on_call(p->arg, DISK_IO_METADATA) || disk_open(path, O_RDONLY | O_DIRECT, &fd) != 0)
        return false;
    bool is_ok = disk_is_hole(fd, at->pos, BLOCK_BYTES) || read_pair(p, fd, at->pos, c);

    disk_close(&fd);
    return is_ok;
}

enum latency_result latency_probe_stored_reads(const struct latency_probe *p)
{
    struct sample s = {.probe = p};
    struct read_counts c = {0};

    if (!p->on_call(p->arg, DISK_IO_METADATA) || disk_list(p->dir, sample_file, &s) != 0 || s.stored_bytes < STORED_BYTES_MIN)
        return LATENCY_NONE;
    for (unsigned i = 0; i < SAMPLE_SIZE && c.pairs < READ_PAIRS; i++)
        if (!read_stored_pair(p, &s.positions[i], &c))
            return LATENCY_NONE;
    return judge_reads(&c);
}

/* ---- a scratch file ---- */

/* The bytes are random, so that no file system can compress or skip the write. */
static bool write_block(const struct latency_probe *p, int fd, uint64_t pos)
{
    char block[BLOCK_BYTES];

    rand_bytes(block, sizeof block);
    return p->on_call(p->arg, DISK_IO_WRITE) && disk_write(fd, block, sizeof block, pos) == 0;
}

/* The file is allocated as a whole, so that its few written blocks are far apart on the disk too. */
static bool fill_scratch(const struct latency_probe *p, int fd)
{
    if (!p->on_call(p->arg, DISK_IO_METADATA) || disk_extend(fd, 0, SCRATCH_BYTES) != 0)
        return false;
    for (uint64_t pos = 0; pos < SCRATCH_BYTES; pos += SCRATCH_GAP_BYTES)
        if (!write_block(p, fd, pos) || !write_block(p, fd, pos + BLOCK_BYTES))
            return false;
    return p->on_call(p->arg, DISK_IO_FLUSH) && disk_datasync(fd) == 0;
}

static enum latency_result read_scratch(const struct latency_probe *p, int fd)
{
    struct read_counts c = {0};

    disk_disable_read_ahead(fd);
    disk_drop_cache(fd, 0, SCRATCH_BYTES);
    for (unsigned i = 0; i < READ_PAIRS; i++)
        if (!read_pair(p, fd, i * SCRATCH_STRIDE % READ_PAIRS * SCRATCH_GAP_BYTES, &c))
            return LATENCY_NONE;
    return judge_reads(&c);
}

enum latency_result latency_probe_scratch_reads(const struct latency_probe *p)
{
    struct disk_space space;
    int fd = -1;

    if (!p->on_call(p->arg, DISK_IO_METADATA) || disk_space(p->dir, &space) != 0 || space.free_bytes < SCRATCH_FREE_MIN)
        return LATENCY_NONE;
    if (!p->on_call(p->arg, DISK_IO_METADATA) || disk_open_unnamed(p->dir, &fd) != 0)
        return LATENCY_NONE;
    enum latency_result result = fill_scratch(p, fd) ? read_scratch(p, fd) : LATENCY_NONE;

    disk_close(&fd);
    return result;
}

/* ---- flushes ---- */

/* A block that has just been written is under the head again after a whole rotation, so faster flushes rule out a platter.  One is
 * not enough, because the platter also turns while this thread waits for a core. */
enum latency_result latency_probe_flushes(const struct latency_probe *p, int fd)
{
    unsigned fast = 0;

    for (unsigned i = 0; i < FLUSHES && fast < FAST_FLUSHES_MIN; i++) {
        if (!write_block(p, fd, 0) || !p->on_call(p->arg, DISK_IO_FLUSH))
            return LATENCY_NONE;
        uint64_t began_ns = clock_mono_ns();

        if (disk_datasync(fd) != 0)
            return LATENCY_NONE;
        if (clock_mono_ns() - began_ns < SLOW_FLUSH_NS)
            fast++;
    }
    return fast == FAST_FLUSHES_MIN ? LATENCY_FAST : LATENCY_SLOW;
}
