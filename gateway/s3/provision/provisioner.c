/* Applies one declaration at a time, with the calls that the `dfs s3` commands use.
 *
 * Each declaration is compared with the cluster first, so an unchanged one writes nothing, and a gateway also starts when the
 * cluster is full.  Every write states a final value and can be repeated, so gateways may start together or be killed at any step.
 * No call here deletes a key, a bucket or an object. */
#include "gateway/s3/provision/provisioner.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/provision/steps.h"
#include "needle/check.h"
#include "needle/err.h"

#define PAUSES_MAX 10u
#define PAUSE_MS   500u

static void let_serve(struct provisioner *p)
{
    void (*may_serve)(void *arg) = p->may_serve;

    p->may_serve = NULL;
    if (may_serve != NULL)
        may_serve(p->arg);
}

/* ---- the end of a declaration ---- */

void provision_report(struct provisioner *p, const char *why)
{
    struct s3_gateway *g = p->gateway;

    p->progress.has_failed = true;
    if (provision_passes_report(&p->passes, p->where, why))
        snprintf(g->unprovisioned, sizeof g->unprovisioned, "%s: %.*s", p->passes.subject,
                 (int)(sizeof g->unprovisioned - PROVISION_SUBJECT_MAX - sizeof ": "), why);
}

void provision_finish(struct provisioner *p, const S3__Result *result)
{
    (void)result;
    p->progress = (struct provision_progress){0};
    provision_passes_finish(&p->passes);
}

void provision_fail(struct provisioner *p, const char *why)
{
    provision_report(p, why);
    provision_finish(p, NULL);
}

void provision_again(struct provisioner *p, const S3__Result *result)
{
    (void)result;
    provision_passes_repeat(&p->passes, 0);
}

bool provision_await_gateways(struct provisioner *p)
{
    if (p->pauses >= PAUSES_MAX)
        return false;
    p->pauses++;
    provision_passes_repeat(&p->passes, PAUSE_MS);
    return true;
}

/* ---- calls ---- */

static void on_response(struct background_call *call, struct background_outcome *outcome)
{
    struct provisioner *p = CONTAINER_OF(call, struct provisioner, call);
    const S3__Result *result = outcome->result;

    if (outcome->rc != 0) {
        let_serve(p); /* the outage of one partition must not keep clients from the others */
        provision_fail(p, outcome->error);
        return;
    }
    if (result->error == S3_OK || result->error == p->expected) {
        p->next(p, result);
        return;
    }
    if (s3_call_is_premature(p->op, (int)result->error) && provision_await_gateways(p))
        return;
    provision_report(p, result->message[0] != '\0' ? result->message : s3_error_info(result->error)->text);
    if (p->differing != 0) /* a rejected setting must not block the others */
        p->next(p, result);
    else
        provision_finish(p, NULL);
}

void provision_call(struct provisioner *p, const S3__BucketEntry *bucket, S3__Call *call, enum s3_error expected,
                    provision_step *next)
{
    call->bucket = bucket != NULL ? bucket->id : 0;
    p->passes.has_changed |= s3_call_changes(call);
    p->op = call->op_case;
    p->expected = expected;
    p->next = next;
    int rc = background_call_start(&p->call, p->gateway, bucket != NULL ? bucket->partition : 0, call, S3_OUTAGE_MS);
    if (rc != 0)
        provision_fail(p, dfs_err_text(rc));
}

void provision_get_entry(struct provisioner *p, enum s3_error expected, provision_step *next)
{
    S3__Name name = S3__NAME__INIT;

    name.name = p->item->bucket;
    provision_call(p, NULL, S3_CALL(GET_ENTRY, get_entry, &name), expected, next);
}

void *provision_keep(struct provisioner *p, const ProtobufCMessage *message)
{
    arena_release(&p->arena);
    struct bytes packed = message != NULL ? arena_pack(&p->arena, message) : BYTES_NONE;
    void *copy = packed.p != NULL ? arena_unpack(&p->arena, message->descriptor, packed) : NULL;

    if (copy == NULL)
        provision_fail(p, dfs_err_text(p->arena.failed ? DFS_ENOMEM : DFS_EPROTO));
    return copy;
}

bool provision_keep_entry(struct provisioner *p, const S3__Result *result)
{
    p->entry = provision_keep(p, result->n_entries == 1 ? &result->entries[0]->base : NULL);
    return p->entry != NULL;
}

/* ---- the passes ---- */

static void describe(const struct s3_declaration *d, char out[PROVISION_SUBJECT_MAX])
{
    const char *noun = d->key != NULL && d->key->trust != NULL ? "role" : "key";

    if (d->key == NULL)
        snprintf(out, PROVISION_SUBJECT_MAX, "the bucket '%s'", d->bucket);
    else if (d->kind == S3_DECLARED_RIGHT)
        snprintf(out, PROVISION_SUBJECT_MAX, "the right of the %s '%s' to the bucket '%s'", noun, d->key->name, d->bucket);
    else
        snprintf(out, PROVISION_SUBJECT_MAX, "the %s '%s'", noun, d->key->name);
}

static void apply(struct provision_passes *passes)
{
    static void (*const first_steps[])(struct provisioner * p) = {
        [S3_DECLARED_KEY] = provision_key,
        [S3_DECLARED_ROLE] = provision_role,
        [S3_DECLARED_BUCKET] = provision_bucket,
        [S3_DECLARED_RIGHT] = provision_right,
    };
    struct provisioner *p = CONTAINER_OF(passes, struct provisioner, passes);

    p->item = &p->declared->items[passes->position];
    passes->where = p->item->where;
    describe(p->item, passes->subject);
    p->where = p->item->where;
    p->differing = 0;
    arena_release(&p->arena);
    first_steps[p->item->kind](p);
}

static void on_pass_ended(struct provision_passes *passes)
{
    struct provisioner *p = CONTAINER_OF(passes, struct provisioner, passes);

    let_serve(p);
    p->pauses = 0;
    if (passes->pending == 0)
        p->gateway->unprovisioned[0] = '\0';
}

int provisioner_new(struct s3_gateway *g, const struct s3_declarations *declared, void (*may_serve)(void *arg), void *arg,
                    struct provisioner **out)
{
    struct provisioner *p = calloc(1, sizeof *p);

    if (p == NULL)
        return DFS_ENOMEM;
    p->gateway = g;
    p->declared = declared;
    p->may_serve = may_serve;
    p->arg = arg;
    p->call.done = on_response;
    p->passes.apply = apply;
    p->passes.on_pass_ended = on_pass_ended;
    int rc = provision_passes_init(&p->passes, g->loop, declared->count);

    if (rc != 0) {
        free(p);
        return rc;
    }
    *out = p;
    return 0;
}

void provisioner_start(struct provisioner *p)
{
    provision_passes_start(&p->passes);
}

void provisioner_free(struct provisioner *p)
{
    if (p == NULL)
        return;
    background_call_cancel(&p->call);
    partition_cancel(&p->file_call);
    background_call_cancel(&p->abort_call);
    register_call_cancel(&p->choice);
    provision_passes_release(&p->passes);
    arena_release(&p->arena);
    free(p);
}
