/* Reads and changes the loss marks of volumes. */
#include "volume/engine/store_loss.h"

#include <inttypes.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/replica/replica_view.h"

enum loss store_loss(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    enum loss loss = v != NULL ? atomic_load(&v->loss) : LOSS_NONE;

    volume_unref(v);
    return loss;
}

static void change_soon(struct volume *v, enum loss loss)
{
    if (atomic_exchange(&v->loss, loss) != loss)
        atomic_store(&v->ckp_is_urgent, true);
}

static void close_loss(struct volume *v, bool reconciled)
{
    uint64_t lost_end = atomic_load(&v->lost_end);
    bool is_regained = reconciled && lost_end != 0 && atomic_load(&v->dat_bytes) >= lost_end;
    bool is_final = atomic_load(&v->loss) == LOSS_PROVEN && !is_regained;

    if (is_final)
        log_error("volume %" PRIu32 " is served without the writes that it has lost, because no other replica has them", v->id);
    change_soon(v, is_final ? LOSS_FINAL : LOSS_NONE);
}

void store_loss_close(struct store *s, uint32_t volume_id, bool reconciled)
{
    struct volume *v = store_get(s, volume_id);

    if (v != NULL && loss_is_open(atomic_load(&v->loss)))
        close_loss(v, reconciled);
    volume_unref(v);
}

void store_loss_declare(struct store *s, uint32_t volume_id)
{
    const unsigned faults = VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_DAMAGED;
    struct volume *v = store_get(s, volume_id);

    if (v != NULL && (atomic_load(&v->no_write) & faults) == 0 && atomic_load(&v->loss) == LOSS_NONE) {
        log_error("volume %" PRIu32 " has lost writes that the masters had counted, and no other replica has them", v->id);
        change_soon(v, LOSS_FINAL);
    }
    volume_unref(v);
}

void store_loss_accept(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);

    if (v != NULL)
        change_soon(v, LOSS_NONE);
    volume_unref(v);
}

/* Before it was opened, or since. */
static bool has_lost_its_end(struct volume *v)
{
    unsigned bits = atomic_load(&v->no_write);

    if ((bits & VOLUME_LOADING) != 0)
        return false;
    if ((bits & VOLUME_OFFLINE) != 0 && atomic_exchange(&v->was_shortened, false))
        return true;
    return (bits & VOLUME_DAMAGED) != 0 && atomic_load(&v->dat_bytes) < atomic_load(&v->ckp_dat_bytes);
}

bool store_loss_concede_truncation(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    bool is_truncated = v != NULL && has_lost_its_end(v);

    if (is_truncated) {
        atomic_store(&v->loss, LOSS_PROVEN);
        atomic_store(&v->reopen_free_bytes, VOLUME_REOPEN_AT_ONCE);
    }
    volume_unref(v);
    return is_truncated;
}

static int change_on_writer(struct volume *v, void *arg)
{
    const enum loss *loss = arg;
    int rc = replica_access_error(v);

    if (rc != 0)
        return rc;
    enum loss before = atomic_exchange(&v->loss, *loss);

    rc = volume_index_save_digest(v, NULL);
    if (rc != 0)
        atomic_store(&v->loss, before); /* otherwise the next call would assume that it is saved */
    return rc;
}

int store_loss_set_open(struct store *s, uint32_t volume_id, bool is_open)
{
    struct volume *v = store_get(s, volume_id);
    enum loss loss = is_open ? LOSS_SUSPECTED : LOSS_NONE;
    int rc = v != NULL ? 0 : DFS_ENOVOLUME;

    if (rc == 0 && loss_is_open(atomic_load(&v->loss)) != is_open)
        rc = volume_try_on_writer(v, change_on_writer, &loss);
    volume_unref(v);
    return rc;
}
