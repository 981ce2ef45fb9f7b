/* Applies one declaration at a time, with the procedures that the `dfs s3` commands use.
 *
 * Each declaration is compared with the cluster first, so an unchanged one writes nothing, and a gateway also starts when the
 * cluster is full.  Every write states a final value and can be repeated, so gateways may start together or be killed at any step.
 * No call here deletes a key, a bucket or an object. */
#include "gateway/s3/provision/provisioner.h"

#include <stdio.h>
#include <stdlib.h>

#include "gateway/s3/provision/steps.h"
#include "needle/check.h"

#define PAUSES_MAX 10u
#define PAUSE_MS   500u

static void let_serve(struct provisioner *p)
{
    void (*may_serve)(void *arg) = p->may_serve;

    p->may_serve = NULL;
    if (may_serve != NULL && !fiber_is_cancelled())
        may_serve(p->arg);
}

void provision_report(struct provisioner *p, const char *why)
{
    struct s3_gateway *g = p->gateway;

    p->has_reported = true;
    if (provision_passes_report(&p->passes, p->where, why))
        snprintf(g->unprovisioned, sizeof g->unprovisioned, "%s: %.*s", p->passes.subject,
                 (int)(sizeof g->unprovisioned - PROVISION_SUBJECT_MAX - sizeof ": "), why);
}

bool provision_await_gateways(struct provisioner *p)
{
    if (p->pauses >= PAUSES_MAX)
        return false;
    p->pauses++;
    return await_sleep(p->gateway->loop, PAUSE_MS) == 0;
}

static int send_call(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    struct provisioner *p = c.arg;
    struct s3_caller gateway = s3_caller_of_gateway(p->gateway, c.arena, c.error);

    gateway.timeout_ms = c.timeout_ms;
    p->passes.has_changed |= s3_call_changes(call);
    int rc = gateway.send(gateway, bucket, call, out);

    if (rc != 0 && (bucket == NULL || bucket->binding == NULL))
        let_serve(p); /* the outage of one partition must not keep clients from the others */
    return rc;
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

static void apply_declaration(struct provisioner *p, const struct s3_declaration *d)
{
    static int (*const procedures[])(struct provisioner * p) = {
        [S3_DECLARED_KEY] = provision_key,
        [S3_DECLARED_ROLE] = provision_role,
        [S3_DECLARED_BUCKET] = provision_bucket,
        [S3_DECLARED_RIGHT] = provision_right,
    };

    p->item = d;
    p->where = p->passes.where = d->where;
    describe(d, p->passes.subject);
    if (procedures[d->kind](p) != 0)
        provision_report(p, p->error);
    p->has_given |= p->passes.has_changed && !p->passes.has_failed;
}

static void compare_with_records(struct provisioner *p, int (*step)(struct provisioner *p))
{
    p->item = NULL;
    p->where = p->passes.where = p->declared->items[0].where;
    snprintf(p->passes.subject, sizeof p->passes.subject, "the end of earlier declarations");
    int rc = step(p);

    p->passes.has_changed = false; /* it logs its own changes */
    if (rc != 0)
        provision_report(p, p->error);
}

/* A gateway with other declarations may have ended a record before this one gave its access, which would then never end.  The step
 * stays pending for as long as any other. */
static void record_given_access(struct provisioner *p)
{
    if (p->has_given)
        compare_with_records(p, provision_record_missing);
    p->has_given &= p->passes.has_failed;
    p->passes.has_failed |= p->passes.pending > 1;
}

/* The withdrawal is the first step, so that a new secret never has a right that is no longer declared. */
static void apply(struct provision_passes *passes, uint32_t index)
{
    struct provisioner *p = CONTAINER_OF(passes, struct provisioner, passes);

    p->caller = s3_caller_of_gateway(p->gateway, &p->arena, p->error);
    p->caller.send = send_call;
    p->caller.arg = p;
    if (index == 0)
        compare_with_records(p, provision_withdraw);
    else if (index <= p->declared->count)
        apply_declaration(p, &p->declared->items[index - 1]);
    else
        record_given_access(p);
    arena_release(&p->arena);
}

static void on_pass_ended(struct provision_passes *passes)
{
    struct provisioner *p = CONTAINER_OF(passes, struct provisioner, passes);

    let_serve(p);
    p->pauses = 0;
    if (!p->has_reported) /* a step may still be waiting in silence */
        p->gateway->unprovisioned[0] = '\0';
    p->has_reported = false;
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
    p->passes.apply = apply;
    p->passes.on_pass_ended = on_pass_ended;
    int rc = provision_passes_init(&p->passes, g->loop, declared->count != 0 ? declared->count + 2 : 0);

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
    provision_passes_release(&p->passes);
    free(p);
}
