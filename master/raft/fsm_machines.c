/* Encodes and applies the changes to the list of machines. */
#include "master/raft/fsm_machines.h"

#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"

const char *machine_role_name(enum machine_role role)
{
    static const char *const names[MACHINE_ROLES] = {"node", "master", "storage", "admin", "backup"};

    return names[role];
}

uint32_t machine_id(const uint8_t public_key[MACHINE_KEY_BYTES])
{
    return be32_get(public_key);
}

void fsm_machine_code(struct codec *c, struct fsm_machine *m)
{
    codec_array(c, m->public_key, sizeof m->public_key);
    codec_text(c, m->name, sizeof m->name);
    codec_u8(c, &m->role);
    codec_u32(c, &m->token_id);
    codec_u64(c, &m->joined_s);
    codec_u64(c, &m->removed_s);
    codec_require(c, m->role < MACHINE_ROLES);
}

void machines_change_code(struct codec *c, struct machines_change *change)
{
    codec_u64(c, &change->revision);
    codec_bool(c, &change->replaces_all);
    codec_bytes(c, &change->vault);
    codec_bytes(c, &change->records);
    struct codec records = codec_reader(c->reads ? change->records : BYTES_NONE);

    for (struct fsm_machine m; records.rc == 0 && records.in.n != 0;)
        fsm_machine_code(&records, &m);
    codec_require(c, records.rc == 0 && change->revision != 0 && change->vault.n != 0);
}

static int order_by_public_key(const void *public_key, const void *machine)
{
    return memcmp(public_key, ((const struct fsm_machine *)machine)->public_key, MACHINE_KEY_BYTES);
}

/* The index at which that machine is, or would be inserted. */
static uint32_t position(const struct fsm_machines *t, const uint8_t *public_key)
{
    return (uint32_t)lower_bound(public_key, t->all, t->count, sizeof *t->all, order_by_public_key);
}

const struct fsm_machine *fsm_machines_find(const struct fsm_machines *t, const uint8_t public_key[MACHINE_KEY_BYTES])
{
    uint32_t at = position(t, public_key);

    return at < t->count && memcmp(t->all[at].public_key, public_key, MACHINE_KEY_BYTES) == 0 ? &t->all[at] : NULL;
}

static int put(struct fsm_machines *t, const struct fsm_machine *m)
{
    uint32_t at = position(t, m->public_key);

    if (fsm_machines_find(t, m->public_key) != NULL) {
        t->all[at] = *m;
        return 0;
    }
    if (t->count == FSM_MACHINES_MAX)
        return 0;
    if (!ARRAY_RESERVE(t->all, t->cap, t->count + 1))
        return DFS_ENOMEM;
    ARRAY_INSERT(t->all, t->count, at, *m);
    return 0;
}

int fsm_machines_apply(struct fsm_machines *t, const struct machines_change *change)
{
    struct codec records = codec_reader(change->records);
    int rc = 0;

    if (!change->replaces_all && change->revision != t->revision + 1)
        return 0;
    uint8_t *vault = realloc(t->vault, change->vault.n);

    if (vault == NULL)
        return DFS_ENOMEM;
    t->vault = memcpy(vault, change->vault.p, change->vault.n);
    t->vault_bytes = change->vault.n;
    t->revision = change->revision;
    if (change->replaces_all)
        t->count = 0;
    for (struct fsm_machine m; rc == 0 && records.in.n != 0;) {
        fsm_machine_code(&records, &m);
        rc = records.rc != 0 ? records.rc : put(t, &m);
    }
    return rc;
}

struct machines_change fsm_machines_as_change(const struct fsm_machines *t, struct codec *records)
{
    for (uint32_t i = 0; i < t->count; i++)
        fsm_machine_code(records, &t->all[i]);
    return (struct machines_change){t->revision, true, bytes_of(t->vault, t->vault_bytes), codec_written(records)};
}

void fsm_machines_release(struct fsm_machines *t)
{
    free(t->vault);
    free(t->all);
    *t = (struct fsm_machines){0};
}
