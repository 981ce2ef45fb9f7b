/* Chooses the role of the process's clock, and reads and writes its checkpoint. */
#include "cli/daemon/clock_keeper.h"

#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/daemon/found_dirs.h"
#include "master/master_server.h"
#include "needle/bytes.h"
#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/client/master_survey.h"
#include "net/clock/clock_checkpoint.h"
#include "net/sys/disk.h"
#include "net/sys/work.h"

/* The file has the fields of struct clock_checkpoint and a CRC-32C of them, all big-endian. */
#define BODY_BYTES  40u
#define FILE_BYTES  44u
#define SAVE_MS     60000u
#define RETRY_MS    100u /* the Raft log creates the directory */
#define CHECK_MS    1000u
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
    struct clock_checkpoint saved;
    uint64_t save_at_ms;
    struct work survey;
    const char *masters;
    atomic_bool has_asked;
};

/* Returns zeros if the file is missing or damaged. */
static struct clock_checkpoint read_checkpoint(const char *path)
{
    struct clock_checkpoint c = {0};
    char *data;
    size_t n;

    if (disk_read_file(path, FILE_BYTES, &data, &n) != 0)
        return c;
    const uint8_t *p = (const uint8_t *)data;

    if (n == FILE_BYTES && be32_get(p + BODY_BYTES) == crc32c(0, p, BODY_BYTES)) {
        c.time_ns = be64_get(p);
        c.before_step_ns = be64_get(p + 8);
        c.step_ns = be64_get(p + 16);
        c.step_age_ns = be64_get(p + 24);
        c.step_wait_ns = be64_get(p + 32);
    }
    free(data);
    return c;
}

/* It is overwritten in place, which needs no free space.  It is flushed only with a step that is still omitted, because an older
 * checkpoint otherwise only postpones expiry. */
static void write_checkpoint(struct work *w)
{
    struct clock_keeper *k = CONTAINER_OF(w, struct clock_keeper, work);
    uint8_t data[FILE_BYTES];
    int fd = -1;

    be64_put(data, k->saved.time_ns);
    be64_put(data + 8, k->saved.before_step_ns);
    be64_put(data + 16, k->saved.step_ns);
    be64_put(data + 24, k->saved.step_age_ns);
    be64_put(data + 32, k->saved.step_wait_ns);
    be32_put(data + BODY_BYTES, crc32c(0, data, BODY_BYTES));
    k->rc = disk_open(k->path, O_WRONLY | O_CREAT, &fd);
    if (k->rc == 0)
        k->rc = disk_write(fd, data, sizeof data, 0);
    if (k->rc == 0 && k->saved.step_wait_ns != 0)
        k->rc = disk_sync(fd);
    disk_close(&fd);
}

static void on_written(struct work *w)
{
    struct clock_keeper *k = CONTAINER_OF(w, struct clock_keeper, work);

    if (k->rc == DFS_ENOTFOUND) {
        k->save_at_ms = 0;
        loop_timer_set(&k->timer, RETRY_MS);
        return;
    }
    k->save_at_ms = clock_mono_ms() + SAVE_MS;
    loop_timer_set(&k->timer, CHECK_MS);
}

static void on_timer(void *arg)
{
    struct clock_keeper *k = arg;
    struct clock_checkpoint c = cluster_clock_checkpoint();
    bool has_moved = !clocks_agree(c.time_ns, k->saved.time_ns) || !clocks_agree(c.step_ns, k->saved.step_ns);
    /* A restart would then continue from the checkpoint, and an old one would revive expired credentials. */
    bool is_clock_behind = clock_system_ns() + CLOCK_TOLERANCE_NS < c.time_ns;

    if (!has_moved && !is_clock_behind && clock_mono_ms() < k->save_at_ms) {
        loop_timer_set(&k->timer, CHECK_MS);
        return;
    }
    k->saved = c;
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
    (void)snprintf(k->path, sizeof k->path, "%s/raft/clock", master->dir);
    k->saved = read_checkpoint(k->path);
    cluster_clock_resume(master_has_peers(master) ? CLOCK_VOTER : CLOCK_ALONE, &k->saved);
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
