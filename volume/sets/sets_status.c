/* Writes the replica sets and the quarantined replicas into /status. */
#include <inttypes.h>
#include <stdlib.h>

#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_replica.h"
#include "volume/sets/sets_lifecycle.h"

static void put_set(struct sets *s, struct store *store, uint32_t volume_id, struct jsonw *w)
{
    static const char *const roles[] = {
        [SET_UNMANAGED] = "loose",     [SET_UNKNOWN] = "unknown", [SET_OUTSIDE] = "outside",
        [SET_BACKFILLING] = "filling", [SET_IN_SYNC] = "full",
    };
    struct replica_facts facts = {.summed = false};
    struct set_view v;
    sets_view(s, volume_id, &v);
    jsonw_object(w);
    jsonw_put_u64(w, "Id", volume_id);
    jsonw_put_u64(w, "Generation", v.generation);
    jsonw_put_str(w, "Role", roles[v.role]);
    jsonw_put_bool(w, "Leased", v.leased);
    jsonw_put_bool(w, "Checked", v.checked);
    if (store_replica_facts(store, volume_id, &facts) == 0 && facts.summed)
        jsonw_put_printf(w, "Digest", "%016" PRIx64, facts.digest);
    else
        jsonw_put_str(w, "Digest", "");
    jsonw_put_printf(w, "AgreedNs", "%" PRIu64, facts.agreed_ns);
    jsonw_object_end(w);
}

static void put_quarantined(struct store *store, const struct quarantined *a, struct jsonw *w)
{
    struct location_info location;
    store_location_info(store, a->dir_index, &location);
    jsonw_object(w);
    jsonw_put_u64(w, "Id", a->volume_id);
    jsonw_put_str(w, "Dir", location.dir_as_given);
    jsonw_put_printf(w, "Files", "%s*", a->prefix);
    jsonw_put_u64(w, "Size", a->bytes);
    jsonw_put_u64(w, "SinceSecond", a->since_s);
    jsonw_object_end(w);
}

void sets_status(struct sets *s, struct store *store, struct jsonw *w)
{
    struct quarantined *quarantined;
    uint32_t *ids, count;
    if (sets_list(s, &ids, &count) == 0) {
        jsonw_put_array(w, "Sets");
        for (uint32_t i = count; i-- > 0;)
            put_set(s, store, ids[i], w);
        jsonw_array_end(w);
        free(ids);
    }
    if (store_list_quarantined(store, &quarantined, &count) == 0) {
        jsonw_put_array(w, "SetAside");
        for (uint32_t i = 0; i < count; i++)
            put_quarantined(store, &quarantined[i], w);
        jsonw_array_end(w);
        free(quarantined);
    }
}
