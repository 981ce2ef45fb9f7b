/* Finds the roles of the volumes and collections that a call names. */
#include "volume/base/keyless.h"

#include <stdlib.h>

#include "needle/err.h"
#include "net/auth/gate.h"
#include "volume/engine/store.h"

int keyless_check_role(struct rpc *c, enum collection_role role)
{
    if (!c->is_keyless || role == COLLECTION_USER)
        return 0;
    c->status = GRPC_UNAUTHENTICATED;
    return rpc_fail(c, DFS_EDENIED, GATE_GATEWAYS_NEED_KEY);
}

int keyless_check_volume(struct rpc *c, struct store *store, uint32_t volume_id)
{
    struct volume_info info;

    return c->is_keyless && store_volume_info(store, volume_id, &info) ? keyless_check_role(c, info.role) : 0;
}

int keyless_check_collection(struct rpc *c, struct store *store, const char *collection)
{
    return c->is_keyless ? keyless_check_role(c, store_collection_role(store, collection)) : 0;
}

int keyless_check_server(struct rpc *c, struct store *store)
{
    struct volume_info *all = NULL;
    uint32_t count = 0;
    int rc = c->is_keyless ? store_snapshot(store, &all, &count) : 0;

    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = keyless_check_role(c, all[i].role);
    free(all);
    return rc;
}

static int check_field(struct rpc *c, struct store *store, const ProtobufCFieldDescriptor *field)
{
    const char *request = c->request;
    const void *value = request + field->offset;
    int rc = 0;

    if (strcmp(field->name, "volume_id") == 0)
        return keyless_check_volume(c, store, *(const uint32_t *)value);
    if (strcmp(field->name, "collection") == 0 && *(char *const *)value != NULL) /* NULL in a oneof that is not set */
        return keyless_check_collection(c, store, *(char *const *)value);
    if (strcmp(field->name, "volume_ids") != 0)
        return 0;
    const size_t *count = (const void *)(request + field->quantifier_offset);

    for (size_t i = 0; rc == 0 && i < *count; i++)
        rc = keyless_check_volume(c, store, (*(uint32_t *const *)value)[i]);
    return rc;
}

int keyless_check_request(struct rpc *c, struct store *store)
{
    const ProtobufCMessageDescriptor *type = ((const ProtobufCMessage *)c->request)->descriptor;
    int rc = 0;

    for (unsigned i = 0; c->is_keyless && rc == 0 && i < type->n_fields; i++)
        rc = check_field(c, store, &type->fields[i]);
    return rc;
}
