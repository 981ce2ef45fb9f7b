/* The fiber hands each call to the loop, which sends it as any other call of the request.  So the call names its sender, and a
 * failure to send it, like a client that disconnects, ends the request, whose cleanup cancels the fiber. */
#include "gateway/s3/api/procedure.h"

#include "needle/check.h"
#include "net/sys/await.h"

struct s3_procedure_run {
    struct s3_request *request;
    s3_procedure *procedure;
    s3_step *next;
    struct s3_cleanup cleanup;
    struct fiber fiber;
    int rc;
    char error[ERROR_LINE_MAX];

    /* The latest call. */
    struct loop_timer send;
    const S3__Bucket *bucket;
    S3__Call *call;
    struct sync_wait outcome;
    S3__Result *result;
};

static void on_result(struct s3_request *r, S3__Result *result)
{
    r->procedure->result = result;
    sync_finish(&r->procedure->outcome, 0);
}

static void start_call(void *arg)
{
    struct s3_procedure_run *run = arg;
    struct s3_request *r = run->request;

    s3_enter(r);
    if (!s3_has_ended(r))
        s3_try_call(r, run->bucket, run->call, on_result);
    s3_leave(r);
}

static int send_for_request(struct s3_caller c, const S3__Bucket *bucket, S3__Call *call, S3__Result **out)
{
    struct s3_procedure_run *run = c.arg;

    run->bucket = bucket;
    run->call = call;
    run->outcome = (struct sync_wait){0};
    loop_timer_set(&run->send, 0);
    int rc = await_result(c.loop, &run->outcome, 0);

    *out = run->result;
    return error_line_take(c.error, rc, NULL);
}

static void run_procedure(struct fiber *fiber)
{
    struct s3_procedure_run *run = CONTAINER_OF(fiber, struct s3_procedure_run, fiber);
    struct s3_caller c = s3_caller_of_gateway(run->request->gateway, &run->request->arena, run->error);

    c.send = send_for_request;
    c.arg = run;
    run->rc = run->procedure(c, run->request);
}

static void respond(struct s3_procedure_run *run)
{
    struct s3_request *r = run->request;

    if (run->rc == 0)
        run->next(r);
    else if (run->result != NULL && run->rc == (int)run->result->error)
        s3_fail_with(r, run->result);
    else
        s3_fail(r, run->rc > 0 ? (enum s3_error)run->rc : S3_INTERNAL_ERROR);
}

static void on_procedure_done(struct fiber *fiber)
{
    struct s3_procedure_run *run = CONTAINER_OF(fiber, struct s3_procedure_run, fiber);
    struct s3_request *r = run->request;

    r->gateway->procedures--;
    s3_enter(r);
    if (!s3_has_ended(r))
        respond(run);
    s3_leave(r);
}

static void cancel_procedure(struct s3_cleanup *cleanup)
{
    struct s3_procedure_run *run = CONTAINER_OF(cleanup, struct s3_procedure_run, cleanup);

    if (fiber_is_running(&run->fiber))
        run->request->gateway->procedures--;
    fiber_cancel(&run->fiber);
    loop_timer_release(&run->send);
}

void s3_run_procedure(struct s3_request *r, s3_procedure *procedure, s3_step *next)
{
    struct s3_gateway *g = r->gateway;
    struct s3_procedure_run *run = s3_alloc(r, sizeof *run);

    if (run == NULL)
        return;
    *run = (struct s3_procedure_run){.request = r,
                                     .procedure = procedure,
                                     .next = next,
                                     .cleanup.run = cancel_procedure,
                                     .fiber = {.run = run_procedure, .done = on_procedure_done}};
    if (g->procedures == S3_PROCEDURES_MAX || fiber_start(g->loop, &run->fiber) != 0) {
        s3_fail(r, S3_SLOW_DOWN);
        return;
    }
    g->procedures++;
    r->procedure = run;
    loop_timer_init(&run->send, g->loop, start_call, run);
    s3_add_cleanup(r, &run->cleanup);
}
