/* Reports the events that trigger a scrub: bad records found by readers, and changes to a volume's files. */
#include "volume/engine/store_health.h"

#include "needle/check.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_names.h"

uint64_t store_bad_read_count(struct store *s, uint32_t dir_index)
{
    return atomic_load(&s->locations[dir_index]->suspicions);
}

bool store_take_suspects(struct store *s, uint32_t volume_id, struct scrub_part *part)
{
    struct volume *v = store_get(s, volume_id);
    bool news = false;

    for (size_t i = 0; v != NULL && i < ARRAY_LEN(part->bits); i++) {
        uint64_t bits = atomic_exchange(&v->suspects[i], 0);

        news |= (bits & ~part->bits[i]) != 0;
        part->bits[i] |= bits;
    }
    volume_unref(v);
    return news;
}

uint64_t store_volume_changed_ns(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    bool known = v != NULL && disk_stat(volume_path(v, ".dat", path), &st) == 0;

    volume_unref(v);
    return known ? (uint64_t)st.st_ctim.tv_sec * 1000000000 + (uint64_t)st.st_ctim.tv_nsec : 0;
}

uint32_t store_volume_of_file(struct bytes name)
{
    struct bytes base, collection;
    uint32_t id;

    if (!name_strip_suffix(name, ".dat", &base) && !name_strip_suffix(name, ".idx", &base))
        return 0;
    return volume_base_parse(base, &collection, &id) == 0 ? id : 0;
}
