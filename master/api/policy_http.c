/* The route /col/policy: shows the collections' policies, and changes one. */
#include <stdio.h>

#include "master/api/master_req.h"
#include "master/coding/code_effect.h"
#include "master/coding/coding.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/policy/derived.h"
#include "master/policy/effect.h"
#include "master/policy/policy.h"
#include "master/policy/redundancy.h"
#include "master/policy/settings.h"
#include "master/policy/weakening.h"
#include "master/repair/conversion_progress.h"
#include "needle/err.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"

struct policy_request {
    struct master_req *req;
    struct policy_commit commit;
    struct policy_effect effect;
    bool inherits;                          /* the change has got the replication of the base */
    bool names_code;                        /* the request does */
    struct code_effect code_effect;         /* if so */
    char needs_force[POLICY_REJECTION_MAX]; /* why, or "" */
};

/* ---- parsing ---- */

/* Returns false after it has responded with an error. */
static bool parse_settings(struct master_req *q, struct policy_change *change)
{
    for (const struct policy_setting *s = policy_settings; s->bit != 0; s++) {
        struct bytes text = http_params_get(&q->params, s->parameter);

        if (text.p == NULL)
            continue;
        change->replaces |= s->bit;
        if (bytes_eq(text, BYTES_LIT("none")))
            continue;
        change->to.fields |= s->bit;
        if (text.n == 0 || !field_parse(&s->field, text, &change->to)) {
            master_reply_rejected(q, 400, "parameter", "invalid %s '%.*s': use %s, or none", s->parameter, BYTES_SHOWN(text, 40),
                                  s->expected);
            return false;
        }
    }
    change->to.fields &= ~policy_disabled_settings(&change->to);
    return true;
}

static bool parse_number(struct bytes text, uint64_t least, uint64_t most, uint64_t *value)
{
    return text.p == NULL || (bytes_u64(text, value) && *value >= least && *value <= most);
}

/* The code and its details replace the earlier ones together.  Responds like parse_settings(). */
static bool parse_code(struct master_req *q, struct policy_change *change)
{
    struct bytes text = http_params_get(&q->params, "code"), survive = http_params_get(&q->params, "survive");
    struct bytes domain = http_params_get(&q->params, "domain"), quiet = http_params_get(&q->params, "quiet");
    struct code_policy *code = &change->to.code;

    if (text.p != NULL && !code_policy_parse(text, code)) {
        master_reply_rejected(q, 400, "parameter", "invalid code '%.*s': use " CODE_POLICY_SYNTAX ", or none",
                              BYTES_SHOWN(text, 40));
        return false;
    }
    uint64_t domains = code->survive, quiet_s = code->quiet_s;

    if (code->k == 0 && (survive.p != NULL || domain.p != NULL || quiet.p != NULL)) {
        master_reply_rejected(q, 400, "parameter", "survive, domain and quiet need a code such as 4+2");
    } else if (!parse_number(survive, 1, code->m, &domains)) {
        master_reply_rejected(q, 400, "parameter", "invalid survive '%.*s': use 1 to %u, the number of parity shards",
                              BYTES_SHOWN(survive, 40), code->m);
    } else if (domain.p != NULL && !failure_domain_parse(domain, &code->domain)) {
        master_reply_rejected(q, 400, "parameter", "invalid domain '%.*s': use host, rack or dc", BYTES_SHOWN(domain, 40));
    } else if (!parse_number(quiet, 0, UINT32_MAX, &quiet_s)) {
        master_reply_rejected(q, 400, "parameter", "invalid quiet '%.*s': use a number of seconds", BYTES_SHOWN(quiet, 40));
    } else {
        code->survive = (uint8_t)domains;
        code->quiet_s = (uint32_t)quiet_s;
        change->replaces |= text.p != NULL ? POLICY_CODE : 0;
        change->to.fields |= text.p != NULL ? POLICY_CODE : 0;
        return true;
    }
    return false;
}

/* The code "none" is stored only while there is something to decode. */
static void drop_needless_none(const struct raft_cluster *raft, struct policy_change *change)
{
    if (policy_sets(&change->to, POLICY_CODE) && change->to.code.k == 0 &&
        !code_effect_has_shards(raft, fsm_collection_hash(change->to.collection)))
        change->to.fields &= ~(uint32_t)POLICY_CODE;
}

/* As in an assign, a name must be plain or derived, unless the collection was taken over from SeaweedFS.  check_change() examines a
 * name with an '@'.  Responds like parse_settings(). */
static bool parse_name(struct master_req *q, struct bytes name, char text[COLLECTION_NAME_MAX + 1])
{
    int rc = collection_find(q->api->lookups, name, text);

    if (rc != DFS_EINVAL && (rc != DFS_ENOTFOUND || name_is_safe(name) || policy_find(q->api->policies, text) != NULL))
        return true;
    if (rc != DFS_EINVAL && strchr(text, '@') != NULL)
        return true;
    master_reply_rejected(q, 400, "parameter", "invalid collection name '%.*s': use at most 200 letters, digits, '_', '-' and '.'",
                          BYTES_SHOWN(name, 100));
    return false;
}

/* ---- responses ---- */

static void put_policy(struct policies *policies, const char *collection, struct jsonw *w)
{
    jsonw_put_str(w, "Collection", collection);
    policy_json(policies, policy_find(policies, collection), w);
}

static void reply_all(struct master_req *q)
{
    const struct fsm_policies *all = &raft_cluster_fsm(q->api->raft)->policies;
    uint32_t key_count = raft_cluster_fsm(q->api->raft)->disk_keys.count;
    struct jsonw w;

    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    if (key_count != 0) /* a backup saves them with the policies */
        jsonw_put_u64(&w, "DiskKeys", key_count);
    jsonw_put_array(&w, "Policies");
    for (uint32_t i = 0; i < all->count; i++) {
        jsonw_object(&w);
        put_policy(q->api->policies, all->all[i].collection, &w);
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

/* Says whether data that goes to the collection instead of another one loses redundancy. */
static void reply_comparison(struct master_req *q, const char *collection, struct bytes instead_of)
{
    char other[COLLECTION_NAME_MAX + 1], warning[SENTENCE_MAX];
    struct bytes asked_text = http_params_get(&q->params, "askedReplication");
    struct replica_placement asked = q->api->self->default_placement;
    struct jsonw w;

    if (!parse_name(q, instead_of, other))
        return;
    if (asked_text.n != 0 && replica_placement_parse(asked_text, &asked) != 0) {
        master_reply_rejected(q, 400, "parameter", "invalid askedReplication '%.*s': use three digits such as 001",
                              BYTES_SHOWN(asked_text, 40));
        return;
    }
    weakening_by_move(q->api->policies, other, collection, asked, warning, sizeof warning);
    jsonw_init(&w, master_req_pretty(q));
    jsonw_object(&w);
    put_policy(q->api->policies, collection, &w);
    if (warning[0] != '\0')
        jsonw_put_str(&w, "Warning", warning);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

static void put_effect(const struct policy_request *r, struct jsonw *w)
{
    const struct policy_effect *e = &r->effect;

    jsonw_put_object(w, "Effect");
    jsonw_put_u64(w, "VolumesToConvert", e->convert_volumes);
    jsonw_put_u64(w, "BytesToConvert", e->convert_bytes);
    jsonw_put_u64(w, "BytesNeeded", e->needed_bytes);
    jsonw_put_u64(w, "SlotsNeeded", e->needed_slots);
    jsonw_put_u64(w, "FilesToDelete", e->expired_files);
    jsonw_put_u64(w, "BytesToDelete", e->expired_bytes);
    jsonw_put_bool(w, "NeedsForce", r->needs_force[0] != '\0');
    if (r->names_code)
        code_effect_json(&r->code_effect, w);
    jsonw_object_end(w);
}

static void describe_progress(const struct conversion_progress *p, const char *collection, const struct reporter *reporter)
{
    if (!p->known)
        reportf(reporter, "The leader is counting the volumes to convert.");
    else if (p->volumes == 0)
        reportf(reporter, "All volumes of '%s' have the policy's replication and disk type.", collection);
    else
        reportf(reporter, "%s with %s still to convert.%s%s", phrase_count(p->volumes, "volume", "volumes").text,
                phrase_bytes(p->bytes).text, p->why[0] != '\0' ? " " : "", p->why);
}

static void reply(const struct policy_request *r, bool is_applied)
{
    struct master_api *api = r->req->api;
    const char *collection = r->effect.after.collection;
    bool is_change = r->commit.change.replaces != 0 || r->names_code;
    bool converts = policy_sets(policy_find(api->policies, collection), POLICY_REPLICATION | POLICY_DISK) && r->effect.exists;
    struct conversion_progress progress = conversion_progress(api->repair, r->effect.after.hash);
    struct coding_counts coded = coding_counts_of(api->coding, r->effect.after.hash);
    struct jsonw w;
    struct reporter reporter = {loop_wall_s(api->loop), report_to_json, &w};

    jsonw_init(&w, master_req_pretty(r->req));
    jsonw_object(&w);
    jsonw_put_array(&w, "Story");
    if (is_change || !http_params_bool(&r->req->params, "progress", false))
        policy_effect_describe(api->topology, &r->effect, is_applied, &reporter);
    if (r->names_code)
        code_effect_describe(&r->code_effect, is_applied, &reporter);
    if (r->inherits)
        reportf(&reporter, "That replication is the one of its base. It does not follow later changes there.");
    weakening_describe(api->policies, &r->effect, &reporter);
    if (!is_change)
        coding_counts_say_summary(&coded, &reporter);
    if (!is_change && converts)
        describe_progress(&progress, collection, &reporter);
    if (is_change && !is_applied && r->needs_force[0] != '\0')
        reportf(&reporter, "The change needs -force: %s.", r->needs_force);
    if (is_change && !is_applied)
        reportf(&reporter, "This was a dry run: nothing has changed.");
    jsonw_array_end(&w);
    put_policy(api->policies, collection, &w);
    jsonw_put_bool(&w, "Exists", r->effect.exists);
    if (is_change)
        put_effect(r, &w);
    if (converts)
        conversion_progress_json(&progress, &w);
    jsonw_put_bool(&w, "Done", !converts || (progress.known && progress.volumes == 0));
    jsonw_object_end(&w);
    master_reply_json(r->req, 200, &w);
}

static void log_sentence(void *, const char *text)
{
    log_info("%s", text);
}

static void on_committed(void *arg, int rc, const char *why)
{
    struct policy_request *r = arg;
    struct master_req *q = r->req;

    if (rc != 0) {
        master_reply_rejected(q, 503, "leader", "%s", why);
    } else if (r->commit.change.to.fields != 0 && policy_find(q->api->policies, r->effect.after.collection) == NULL) {
        http_reply_error(q->http, 409, "the policy was removed at the same time, or the cluster has %u policies", FSM_POLICIES_MAX);
    } else {
        policy_effect_describe(q->api->topology, &r->effect, true, &(struct reporter){.say = log_sentence});
        if (r->names_code)
            coding_wake(q->api->coding);
        reply(r, true);
    }
    http_req_drop(q->http);
}

/* ---- the route ---- */

/* A user's collection that was taken over from SeaweedFS may have an '@' in its name. */
static int check_derived_name(const struct policy_request *r, char why[POLICY_REJECTION_MAX])
{
    struct master_api *api = r->req->api;
    const struct policy_effect *e = &r->effect;
    const char *name = e->after.collection;

    if (strchr(name, '@') == NULL || e->before.fields != 0)
        return 0;
    if (derived_expected_role(api->policies, name) == COLLECTION_USER ? e->exists : e->after.fields == 0)
        return 0;
    return derived_check_new(api->policies, name, why, POLICY_REJECTION_MAX);
}

/* Whether the policy has a code that must fit the cluster anew. */
static bool moves_shards(const struct policy_request *r)
{
    return (r->effect.changed & (POLICY_CODE | POLICY_COLD_DISK)) != 0 && policy_sets(&r->effect.after, POLICY_CODE);
}

/* Returns false after it has responded with an error. */
static bool check_change(struct policy_request *r)
{
    struct master_req *q = r->req;
    char why[POLICY_REJECTION_MAX];
    int rc = check_derived_name(r, why);

    if (policy_sets(&r->commit.change.to, POLICY_COLD_AFTER) && !policy_sets(&r->effect.after, POLICY_COLD_DISK)) {
        http_reply_error(q->http, 400, "-coldAfter needs -coldDisk");
        return false;
    }
    if (rc == 0)
        rc = policy_effect_check(q->api->policies, &r->effect, why);
    if (rc == 0 && moves_shards(r))
        rc = code_effect_check(q->api->coding, &r->code_effect, why);
    if (rc == DFS_EAGAIN)
        master_reply_rejected(q, 503, "starting", "%s", why);
    else if (rc != 0)
        http_reply_error(q->http, rc == DFS_EINVAL ? 400 : 409, "%s", why);
    return rc == 0;
}

/* A change that seems to change nothing is committed too, because this master may have been deposed without knowing it. */
static void apply(struct policy_request *r)
{
    struct master_req *q = r->req;
    char why[RAFT_TEXT_MAX];

    r->commit.done = on_committed;
    r->commit.arg = r;
    if (r->needs_force[0] != '\0' && !http_params_bool(&q->params, "force", false))
        http_reply_error(q->http, 409, "%s: add -force to set the policy anyway", r->needs_force);
    else if (policy_commit(q->api->policies, &r->commit, why) != 0)
        master_reply_rejected(q, 503, "leader", "%s", why);
    else
        http_req_hold(q->http);
}

/* The quota of an existing policy can be changed while a server is still opening its volumes, which may take minutes. */
static bool needs_all_volumes(const struct policies *policies, const struct policy_change *change)
{
    return change->replaces != 0 && (change->replaces != POLICY_QUOTA || policy_find(policies, change->to.collection) == NULL);
}

/* A new derived collection that names no replication takes that of its base, if that is stronger than the default and fits. */
static void inherit_replication(struct policy_request *r)
{
    struct master_api *api = r->req->api;
    struct policy_change change = r->commit.change;
    struct policy_effect effect;
    char why[POLICY_REJECTION_MAX];

    if (!collection_is_derived(change.to.collection) || change.to.fields == 0 || (change.replaces & POLICY_REPLICATION) != 0)
        return;
    change.to.replication = redundancy_of_base(api->policies, change.to.collection);
    if (replication_covers(api->self->default_placement, change.to.replication) ||
        !replication_covers(change.to.replication, api->self->default_placement))
        return;
    change.replaces |= POLICY_REPLICATION;
    change.to.fields |= POLICY_REPLICATION;
    policy_effect_of(api->policies, &change, &effect);
    r->inherits = effect.before.fields == 0 && !effect.exists && policy_effect_check(api->policies, &effect, why) == 0;
    if (r->inherits)
        r->commit.change = change;
}

static void evaluate(struct policy_request *r)
{
    struct master_api *api = r->req->api;
    struct policy_change *change = &r->commit.change;
    bool applies = http_params_bool(&r->req->params, "apply", false);

    r->names_code = (change->replaces & POLICY_CODE) != 0;
    drop_needless_none(api->raft, change);
    inherit_replication(r);
    policy_effect_of(api->policies, change, &r->effect);
    if (r->names_code && change->to.code.k != 0 && http_params_get(&r->req->params, "domain").p == NULL) {
        change->to.code.domain = (uint8_t)code_effect_default_domain(api->coding, &r->effect.after);
        policy_effect_of(api->policies, change, &r->effect);
    }
    if (r->names_code || moves_shards(r))
        code_effect_of(api->coding, &r->effect.after, &r->code_effect);
    if (!check_change(r))
        return;
    if (!policy_effect_needs_force(&r->effect, r->needs_force) && r->names_code)
        code_effect_needs_force(&r->code_effect, r->needs_force);
    if (applies && change->replaces != 0)
        apply(r);
    else
        reply(r, applies && r->names_code);
}

void master_policy(struct master_req *q)
{
    struct bytes name = http_params_get(&q->params, "collection");
    struct bytes at_least = http_params_get(&q->params, "atLeast");
    struct bytes instead_of = http_params_get(&q->params, "insteadOf");

    if (at_least.p != NULL) {
        master_policy_raise(q, at_least);
        return;
    }
    struct policy_request *r = http_req_alloc(q->http, sizeof *r);

    if (r == NULL) {
        http_reply_error(q->http, 503, "out of memory");
        return;
    }
    struct policy_change *change = &r->commit.change;

    r->req = q;
    if (!parse_settings(q, change) || !parse_code(q, change) || (name.p != NULL && !parse_name(q, name, change->to.collection)))
        return;
    if (name.p == NULL && change->replaces == 0) {
        reply_all(q);
    } else if (name.p == NULL) {
        master_reply_rejected(q, 400, "parameter", "collection is required; the default collection has the empty name");
    } else if (instead_of.p != NULL && change->replaces == 0) {
        reply_comparison(q, change->to.collection, instead_of);
    } else if (needs_all_volumes(q->api->policies, change) && lookup_may_miss(q->api->lookups)) {
        master_reply_rejected(q, 503, "starting", "not all volume servers have reported their volumes yet: try again");
    } else {
        evaluate(r);
    }
}
