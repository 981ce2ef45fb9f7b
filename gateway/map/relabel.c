#include "gateway/map/relabel.h"

#include "gateway/map/state.h"
#include "needle/check.h"

void map_set_label(struct map *m, struct bytes label)
{
    CHECK(m->journal != NULL && label.n != 0 && label.n <= MAP_LABEL_MAX);
    if (bytes_eq(label, bytes_of(m->tree.label, m->tree.label_bytes)))
        return;
    memcpy(m->tree.label, label.p, label.n);
    m->tree.label_bytes = label.n;
    m->checkpoint.label = LSM_LABEL_CHANGED;
    lsm_wake(m);
}

struct bytes map_committed_label(const struct map *m)
{
    return m->checkpoint.label == LSM_LABEL_COMMITTED ? bytes_of(m->tree.label, m->tree.label_bytes) : BYTES_NONE;
}
