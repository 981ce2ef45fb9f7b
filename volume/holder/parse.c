/* Parses the path and the parameters of a request to the holder, and chooses its handler. */
#include <string.h>

#include "needle/err.h"
#include "net/ip_quota.h"
#include "volume/holder/request.h"

typedef void handler_fn(struct holder_request *parsed);

static handler_fn *handler_of(enum http_method method, struct bytes rest)
{
    if (rest.n == 0)
        return method == HTTP_PUT ? holder_receive : method == HTTP_POST ? holder_commit : holder_send_range;
    if (method == HTTP_GET && bytes_eq(rest, BYTES_LIT("/manifest")))
        return holder_send_manifest;
    return method == HTTP_GET && bytes_eq(rest, BYTES_LIT("/confirm")) ? holder_confirm : NULL;
}

static handler_fn *parse_path(struct holder_request *q, struct bytes path)
{
    struct bytes tail = bytes_of(path.p + strlen(HOLDER_PATH), path.n - strlen(HOLDER_PATH));
    size_t name_bytes = (size_t)min_u64(tail.n, SHARD_NAME_MAX - 1);
    unsigned index;

    if (shard_name_parse(bytes_of(tail.p, name_bytes), &q->place.set_id, &index) != 0)
        return NULL;
    q->place.index = index;
    return handler_of(q->r->head.method, bytes_of(tail.p + name_bytes, tail.n - name_bytes));
}

/* Returns what is wrong, or NULL. */
static const char *take_params(struct holder_request *q, const struct http_params *params)
{
    struct bytes dir = http_params_get(params, "dir");
    uint64_t volume_id;

    if (http_params_u64(params, "offset", 0, &q->offset) != 0 || http_params_u64(params, "length", 0, &q->length) != 0)
        return "offset and length must be numbers";
    if (http_params_u64(params, "volume", 0, &volume_id) != 0 || volume_id > UINT32_MAX)
        return "volume must be a volume id";
    q->volume_id = (uint32_t)volume_id;
    q->verify = http_params_bool(params, "verify", true);
    if (dir.n != 0 && !store_find_directory(q->holder->deps.store, dir, &q->place.dir_index))
        return "dir is not the id of a data directory of this server";
    return NULL;
}

void holder_request(struct holder *h, struct http_req *r, struct bytes path)
{
    struct holder_request q = {.holder = h, .r = r, .place.dir_index = SHARD_ANY_DIR};
    handler_fn *handler = parse_path(&q, path);
    const char *error =
        handler == NULL ? "the path must be " HOLDER_PATH "ID.NN, or for GET also ID.NN/manifest or ID.NN/confirm" : NULL;
    struct http_params *params;

    if (vs_params(r, &params) != 0)
        return;
    if (params != NULL) {
        error = error != NULL ? error : take_params(&q, params);
        http_params_release(params);
    }
    if (error == NULL && r->head.method != HTTP_GET && q.place.dir_index == SHARD_ANY_DIR)
        error = "dir is missing";
    if (error != NULL) {
        vs_reply_error(r, 400, "%s", error);
        return;
    }
    if (!ip_quota_is_exempt(http_req_peer_addr(r))) /* a replica brings the reads of all its clients, and may be no peer of ours */
        ip_quota_exempt(http_req_peer_addr(r));
    http_req_allow_mux(r);
    handler(&q);
}
