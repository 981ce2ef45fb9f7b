/* Decides which calls are offloaded.  It calls nothing, so that tests which replace the loop can link the code that asks. */
#include "needle/check.h"
#include "net/http/http_client_internal.h"
#include "net/http/http_workers.h"

void http_client_set_workers(struct http_client *c, struct http_workers *all)
{
    CHECK(c->foreign_host == NULL && TAILQ_EMPTY(&c->offloaded_calls));
    c->workers = all;
}

struct http_workers *http_client_workers(const struct http_client *c)
{
    return c->workers;
}

bool http_client_offloads(const struct http_client *c, uint64_t bytes)
{
    return bytes >= HTTP_OFFLOAD_BYTES && c != NULL && c->workers != NULL;
}
