/* Chooses the role of the process's clock, and reads and writes its checkpoint. */
#include "cli/clock_keeper.h"

#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/master_server.h"
#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/client/master_survey.h"
#include "net/sys/cluster_clock.h"
#include "net/sys/disk.h"
#include "net/sys/work.h"

/* The file has the Unix time in nanoseconds and a CRC-32C of it, both big-endian. */
#define TIME_BYTES  8u
#define FILE_BYTES  12u
#define SAVE_MS     60000u
#define RETRY_MS    1000u /* the Raft log creates the directory */
#define AWAIT_MS    1000u
#define SURVEY_MS   400u
#define THREAD_NAME "dfs-clock"
#define POLL_MS     10u

struct clock_keeper {
    char path[PATH_MAX];
    struct loop *loop;
    struct loop_timer timer;
    struct work_pool *pool; /* NULL until it is needed */
    struct work work;       /* writes the checkpoint */
    int rc;                 /* of the last write */
    struct work survey;
    const char *masters;
    atomic_bool has_asked;
};

static bool has_peers(const struct master_options *master)
{
    return strchr(master->peers, ',') != NULL;
}

/* Returns 0 if the file is missing or damaged. */
static uint64_t read_checkpoint(const char *path)
{
    uint64_t time_ns = 0;
    char *data;
    size_t n;

    if (disk_read_file(path, FILE_BYTES, &data, &n) != 0)
        return 0;
    if (n == FILE_BYTES && be32_get((uint8_t *)data + TIME_BYTES) == crc32c(0, data, TIME_BYTES))
        time_ns = be64_get((uint8_t *)data);
    free(data);
    return time_ns;
}

/* It is overwritten in place, which needs no free space.  It is not flushed, because an older checkpoint only postpones expiry. */
static void write_checkpoint(struct work *w)
{
    struct clock_keeper *k = CONTAINER_OF(w, struct clock_keeper, work);
    uint8_t data[FILE_BYTES];
    int fd = -1;

    be64_put(data, cluster_clock_checkpoint_ns());
    be32_put(data + TIME_BYTES, crc32c(0, data, TIME_BYTES));
    k->rc = disk_open(k->path, O_WRONLY | O_CREAT, &fd);
    if (k->rc == 0)
        k->rc = disk_write(fd, data, sizeof data, 0);
    disk_close(&fd);
}

static void on_written(struct work *w)
{
    struct clock_keeper *k = CONTAINER_OF(w, struct clock_keeper, work);

    loop_timer_set(&k->timer, k->rc == DFS_ENOTFOUND ? RETRY_MS : SAVE_MS);
}

static void on_timer(void *arg)
{
    struct clock_keeper *k = arg;

    k->work = (struct work){.loop = k->loop, .run = write_checkpoint, .done = on_written};
    work_submit(k->pool, &k->work);
}

/* Runs on the pool, because a name server may not respond. */
static void ask_masters(struct work *w)
{
    struct clock_keeper *k = CONTAINER_OF(w, struct clock_keeper, survey);
    struct clock_reading reading;
    struct survey *survey;

    if (survey_take(k->masters, SURVEY_MS, &survey) == 0) {
        const struct surveyed *best = survey_best(survey);

        if (best != NULL && clock_reading_parse(bytes_str(survey_text(best->group, "Time")), &reading))
            cluster_clock_hear(reading);
        survey_free(survey);
    }
    atomic_store(&k->has_asked, true);
}

int clock_keeper_new(struct loop *loop, struct clock_keeper **out)
{
    struct clock_keeper *k = calloc(1, sizeof *k);

    if (k == NULL)
        return DFS_ENOMEM;
    k->loop = loop;
    loop_timer_init(&k->timer, loop, on_timer, k);
    cluster_clock_start(CLOCK_FOLLOWER, 0);
    *out = k;
    return 0;
}

int clock_keeper_add_master(struct clock_keeper *k, const struct master_options *master)
{
    if (has_peers(master)) {
        cluster_clock_start(CLOCK_VOTER, 0);
        return 0;
    }
    (void)snprintf(k->path, sizeof k->path, "%s/raft/clock", master->dir);
    cluster_clock_start(CLOCK_ALONE, read_checkpoint(k->path));
    loop_timer_set(&k->timer, 0);
    return k->pool == NULL ? work_pool_new(THREAD_NAME, 1, &k->pool) : 0;
}

int clock_keeper_await_time(struct clock_keeper *k, const char *masters)
{
    uint64_t until_ms = clock_mono_ms() + AWAIT_MS;
    enum clock_role role = cluster_clock_role();

    if (role == CLOCK_ALONE)
        return 0;
    if (role == CLOCK_FOLLOWER) {
        int rc = work_pool_new(THREAD_NAME, 1, &k->pool);

        if (rc != 0)
            return rc;
        k->masters = masters;
        k->survey = (struct work){.run = ask_masters};
        work_submit(k->pool, &k->survey);
    }
    while (!atomic_load(&k->has_asked) && !cluster_clock_reading().is_agreed && clock_mono_ms() < until_ms)
        clock_sleep_ms(POLL_MS);
    return 0;
}

void clock_keeper_free(struct clock_keeper *k)
{
    if (k == NULL)
        return;
    if (k->pool != NULL)
        work_pool_free(k->pool);
    loop_run_posted(k->loop);
    loop_timer_release(&k->timer);
    free(k);
}
