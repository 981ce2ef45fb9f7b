/* Reads and writes the file dfs.masters of each data directory. */
#include "volume/heartbeat/known_masters.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/engine/store.h"
#include "volume/engine/store_health.h"

#define RETRY_MS 60000u

/* Returns false if the directory is not in use. */
static bool find_file(struct store *store, uint32_t index, char out[PATH_MAX])
{
    struct location_info dir;

    store_location_info(store, index, &dir);
    return !dir.offline && snprintf(out, PATH_MAX, "%s/" MASTER_MAP_NAME, dir.dir) < PATH_MAX;
}

/* A disk that was away has an older file, so all of them are merged. */
static void read_files(struct known_masters *k)
{
    char path[PATH_MAX];
    char *text;
    size_t n;

    for (uint32_t i = 0; i < store_location_count(k->store); i++) {
        if (!find_file(k->store, i, path) || disk_read_file(path, MASTER_MAP_FILE_MAX, &text, &n) != 0)
            continue;
        k->must_write = true;
        if (k->map.cluster_id[0] != '\0')
            (void)master_map_decode(&k->map, bytes_of(text, n));
        free(text);
    }
}

static void write_files(struct work *w)
{
    struct known_masters *k = CONTAINER_OF(w, struct known_masters, work);
    char path[PATH_MAX];

    k->has_succeeded = false;
    for (uint32_t i = 0; i < store_location_count(k->store); i++)
        if (find_file(k->store, i, path))
            k->has_succeeded |= store_replace_file(k->store, i, path, bytes_of(k->contents.data, k->contents.len)) == 0;
}

static void on_written(struct work *w)
{
    struct known_masters *k = CONTAINER_OF(w, struct known_masters, work);

    k->is_writing = false;
    k->is_unstored = !k->has_succeeded && k->contents.len != 0;
    k->must_write |= !k->has_succeeded;
    k->retry_ms = k->has_succeeded ? 0 : clock_mono_ms() + RETRY_MS;
}

void known_masters_init(struct known_masters *k, const char *given, const char *cluster_id, struct store *store,
                        struct work_pool *pool, struct loop *loop)
{
    k->store = store;
    k->pool = pool;
    k->work = (struct work){.loop = loop, .run = write_files, .done = on_written};
    master_map_init(&k->map, given);
    master_map_set_members(&k->map, cluster_id, NULL, 0);
    read_files(k);
    known_masters_update(k, false);
}

void known_masters_update(struct known_masters *k, bool may_write)
{
    char buffer[MASTER_LIST_MAX];
    const char *list = master_map_list(&k->map, buffer);
    struct text_buffer text = {0};

    if (master_list_publish(k->map.given, list))
        log_info("the masters are now %s", list);
    if (!may_write || k->is_writing || clock_mono_ms() < k->retry_ms)
        return;
    master_map_encode(&k->map, &text);
    if (text.failed || (!k->must_write && bytes_eq(bytes_of(text.data, text.len), bytes_of(k->contents.data, k->contents.len)))) {
        text_release(&text);
        return;
    }
    text_release(&k->contents);
    k->contents = text;
    k->must_write = false;
    k->is_writing = true;
    work_submit(k->pool, &k->work);
}

void known_masters_rewrite(struct known_masters *k)
{
    k->must_write |= k->contents.len != 0;
    k->retry_ms = 0;
}

void known_masters_release(struct known_masters *k)
{
    text_release(&k->contents);
}
