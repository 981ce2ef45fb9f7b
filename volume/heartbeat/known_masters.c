/* Reads and writes the file dfs.masters of each data directory. */
#include "volume/heartbeat/known_masters.h"

#include "net/sys/log.h"

/* A disk that was away has an older file, so all of them are merged. */
static void take_copy(void *arg, struct bytes contents)
{
    struct master_map *map = arg;

    if (map->cluster_id[0] != '\0')
        (void)master_map_decode(map, contents);
}

void known_masters_init(struct known_masters *k, const char *given, const char *cluster_id, struct store *store,
                        struct work_pool *pool, struct loop *loop)
{
    directory_file_init(&k->file, MASTER_MAP_NAME, store, pool, loop);
    master_map_init(&k->map, given);
    master_map_set_members(&k->map, cluster_id, NULL, 0);
    directory_file_read(&k->file, MASTER_MAP_FILE_MAX, take_copy, &k->map);
    known_masters_update(k, false);
}

void known_masters_update(struct known_masters *k, bool may_write)
{
    char buffer[MASTER_LIST_MAX];
    const char *list = master_map_list(&k->map, buffer);
    struct text_buffer text = {0};

    if (master_list_publish(k->map.given, list))
        log_info("the masters are now %s", list);
    if (!may_write)
        return;
    master_map_encode(&k->map, &text);
    directory_file_update(&k->file, text);
}
