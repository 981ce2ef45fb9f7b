/* Converts struct replica_params to and from the query string of a replicated write.
 *
 * The server that got the write from the client formats the query with replica_target(), and the servers of the other replicas
 * parse it. All of them then configure their local write with replica_params_apply(), so that every replica stores the write alike.
 * Most parameters are omitted at their defaults. */
#include "volume/replica/replica_params.h"

#include <string.h>

#include "needle/crc.h"
#include "net/auth/gate.h"
#include "net/delete_run.h"
#include "net/text/ascii.h"
#include "net/text/number_text.h"
#include "volume/base/stamps.h"

static char *put_number(char *w, const char *before, uint64_t v)
{
    char digits[NUMBER_TEXT_MAX];
    size_t n = number_text_u64(v, digits);
    return mempcpy(stpcpy(w, before), digits, n);
}

static char *put_if(char *w, bool wanted, const char *text)
{
    return wanted ? stpcpy(w, text) : w;
}

size_t replica_target(const struct fid *fid, const struct needle *meta, const struct replica_params *t,
                      char out[REPLICA_TARGET_MAX])
{
    char id[FID_TEXT_MAX], ttl[TTL_TEXT_MAX], *w;
    fid_format(fid, id);
    w = put_number(stpcpy(stpcpy(out, "/"), id), "?type=replicate&ts_ns=", t->stamp_ns);
    w = put_if(w, t->durability == DURABILITY_PACED, "&paced=true");
    w = put_if(w, t->durability == DURABILITY_GROUP, "&fsync=true");
    if (meta != NULL) {
        ttl_format(meta->ttl, ttl);
        w = stpcpy(stpcpy(put_number(w, "&ts=", meta->last_modified_s), "&ttl="), ttl);
        w = put_if(w, (meta->flags & NEEDLE_CHUNK_MANIFEST) != 0, "&cm=true");
        w = put_if(w, t->explicit_ts, "&ts_given=true");
    }
    if (t->generation != 0)
        w = put_number(w, "&gen=", t->generation);
    w = put_if(w, t->reserve.kind != CLAIM_NONE, "&reserve=true");
    if (t->reserve.kind == CLAIM_CHECKPOINT)
        w = put_number(w, "&remaining=", t->reserve.remaining_bytes);
    if (t->further_keys != 0)
        w = put_number(w, "&" FURTHER_KEYS_PARAMETER "=", t->further_keys);
    w = put_if(w, t->relayed, "&relayed=true");
    if (t->waited_ms != 0)
        w = put_number(w, "&waited_ms=", t->waited_ms);
    w = put_if(w, t->with_chunks, "&chunks=true");
    w = put_if(w, t->any_cookie, "&any_cookie=true");
    w = put_if(w, t->for_client, "&" GATE_FOR_CLIENT);
    for (uint32_t i = 0; i < t->fan_out.count; i++)
        w = put_number(w, i == 0 ? "&fan_out=" : ",", t->fan_out.recipients[i]);
    for (uint32_t i = 0; i < t->undo.count; i++)
        w = put_number(w, i == 0 ? "&undo_ns=" : ",", t->undo.stamps_ns[i]);
    w = put_if(w, t->undo.of_delete, "&undo_delete=true");
    if (t->undo.before_ns != 0)
        w = put_number(w, "&before_ns=", t->undo.before_ns);
    *w = '\0';
    return (size_t)(w - out);
}

uint32_t replica_recipient(const char *url)
{
    return crc32c(0, url, strlen(url)) | 1;
}

char *replica_put_recipient(char *end, const char *url)
{
    return put_number(end, "&to=", replica_recipient(url));
}

static bool parse_rollback(const struct http_params *p, struct needle_undo *out)
{
    struct bytes rest = http_params_get(p, "undo_ns"), one;

    if (rest.n == 0)
        return true;
    out->of_delete = http_params_bool(p, "undo_delete", false);
    while (bytes_split(&rest, ',', &one)) {
        if (out->count == NEEDLE_UNDO_STAMPS_MAX || !bytes_u64(one, &out->stamps_ns[out->count]))
            return false;
        out->count++;
    }
    return http_params_u64(p, "before_ns", 0, &out->before_ns) == 0;
}

static bool parse_fan_out(const struct http_params *p, struct fan_out_list *out)
{
    struct bytes rest = http_params_get(p, "fan_out"), one;
    uint64_t recipient;

    if (rest.n == 0)
        return true;
    while (bytes_split(&rest, ',', &one)) {
        if (out->count == FAN_OUT_MAX || !bytes_u64(one, &recipient) || recipient > UINT32_MAX)
            return false;
        out->recipients[out->count++] = (uint32_t)recipient;
    }
    return true;
}

static struct reserve_claim parse_reserve(const struct http_params *p)
{
    uint64_t remaining_bytes;

    if (!http_params_bool(p, "reserve", false))
        return (struct reserve_claim){CLAIM_NONE, 0};
    if (!bytes_u64(http_params_get(p, "remaining"), &remaining_bytes))
        return (struct reserve_claim){CLAIM_PLAIN, 0};
    return (struct reserve_claim){CLAIM_CHECKPOINT, remaining_bytes};
}

const char *replica_params_parse(const struct http_params *p, bool replicate, struct replica_params *out)
{
    uint64_t generation, recipient;

    *out = (struct replica_params){0};
    if (http_params_bool(p, "fsync", false))
        out->durability = DURABILITY_GROUP;
    else if (http_params_bool(p, "paced", false))
        out->durability = DURABILITY_PACED;
    out->reserve = parse_reserve(p);
    if (!replicate)
        return NULL;
    if (http_params_u64(p, "ts_ns", 0, &out->stamp_ns) != 0 || out->stamp_ns > STAMP_MAX_NS)
        return "ts_ns is not a timestamp";
    if (http_params_u64(p, "gen", 0, &generation) != 0 || generation > UINT32_MAX)
        return "gen is not the generation of a replica set";
    if (http_params_u64(p, "to", 0, &recipient) != 0 || recipient > UINT32_MAX)
        return "to does not identify a server";
    if (http_params_u64(p, "waited_ms", 0, &out->waited_ms) != 0 || out->waited_ms > UINT32_MAX)
        return "waited_ms is not a duration";
    out->generation = (uint32_t)generation;
    out->recipient = (uint32_t)recipient;
    out->explicit_ts = http_params_bool(p, "ts_given", false);
    out->relayed = http_params_bool(p, "relayed", false);
    out->with_chunks = out->relayed && http_params_bool(p, "chunks", false);
    out->any_cookie = http_params_bool(p, "any_cookie", false);
    if (!parse_rollback(p, &out->undo))
        return "undo_ns is not a list of timestamps";
    if (!parse_fan_out(p, &out->fan_out))
        return "fan_out is not a list of servers";
    if (out->fan_out.count > 0 && (out->generation == 0 || out->relayed || out->undo.count > 0))
        return "fan_out needs a generation, and is not for forwarded writes or rollbacks";
    return NULL;
}

void replica_params_apply(const struct replica_params *t, struct needle_write *w)
{
    w->durability = t->durability;
    w->append_at_ns = t->stamp_ns;
    w->generation = t->generation;
    w->explicit_ts = t->explicit_ts;
    w->reserve = t->reserve;
    w->skip_cookie = t->any_cookie;
    w->undo = t->undo;
}
