/* Writes and reads the member TrafficByInterface. */
#include "master/health/leader_traffic.h"

#include "needle/bytes.h"

#define MEMBER "TrafficByInterface"

void leader_traffic_put(const struct traffic totals[INTERFACES], struct jsonw *w)
{
    jsonw_put_array(w, MEMBER);
    for (unsigned interface = 0; interface < INTERFACES; interface++) {
        jsonw_object(w);
        for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++) /* a greater number would make the whole document invalid */
            jsonw_put_u64(w, traffic_count_name(i), min_u64(totals[interface].count[i], INT64_MAX));
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static struct traffic traffic_of(const json_t *object)
{
    struct traffic t;

    for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++) {
        json_int_t count = json_integer_value(json_object_get(object, traffic_count_name(i)));

        t.count[i] = count > 0 ? (uint64_t)count : 0;
    }
    return t;
}

void leader_traffic_take(struct leader_traffic *t, const json_t *document, bool is_next)
{
    const json_t *totals = json_object_get(document, MEMBER);

    for (unsigned interface = INTERFACE_BLOBS + 1; interface < INTERFACES && totals != NULL; interface++) {
        struct traffic total = traffic_of(json_array_get(totals, interface));
        struct traffic increase = traffic_since(&total, &t->last[interface]);

        for (unsigned i = 0; i < TRAFFIC_COUNTS && is_next; i++)
            t->copied[interface].count[i] += increase.count[i];
        t->last[interface] = total;
    }
}
