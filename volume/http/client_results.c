/* Counts the results of clients' requests for files. */
#include "volume/http/client_results.h"

#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "net/health/request_results.h"
#include "net/http/http_wait.h"
#include "net/submit.h"
#include "net/text/ascii.h"
#include "volume/http/handlers.h"

/* These have a status of 500 or more for the sake of SeaweedFS's clients, but say that the request names the wrong volume or
 * server, or that a client has stored invalid content.  A volume that is read-only after a fault has a finding of its own. */
static const char *const client_reasons[] = {"volume", "readonly", "full", "maintenance", "stopping", "gzip", "manifest"};

bool request_is_for_file(const struct http_req *r)
{
    return (r->head.path.n > 1 && ascii_is_digit(r->head.path.p[1])) || bytes_eq(r->head.path, BYTES_LIT(SUBMIT_PATH));
}

bool request_is_of_client(const struct http_req *r)
{
    struct bytes query = r->head.query, from_peer = BYTES_LIT("type=replicate");

    if (r->head.method == HTTP_OPTIONS || !request_is_for_file(r))
        return false;
    return query.n < from_peer.n || memmem(query.p, query.n, from_peer.p, from_peer.n) == NULL;
}

static enum request_class class_of(const struct http_req *r)
{
    return r->head.method == HTTP_GET || r->head.method == HTTP_HEAD ? REQUEST_READ : REQUEST_WRITE;
}

static bool is_server_error(int status, const char *reason)
{
    for (size_t i = 0; i < ARRAY_LEN(client_reasons); i++)
        if (strcmp(reason, client_reasons[i]) == 0)
            return false;
    return status == 429 || (status >= 500 && status != 501);
}

void client_results_begin(const struct http_req *r)
{
    if (request_is_of_client(r))
        request_results_open(vs_of(r)->results, class_of(r));
}

void client_results_error(const struct http_req *r, int status, const char *reason, const char *text)
{
    char error[REQUEST_ERROR_MAX];

    if (reason == NULL)
        reason = "";
    if (!is_server_error(status, reason) || !request_is_of_client(r))
        return;
    struct request_failure f = {
        .cause = crc32c((uint32_t)status, reason, strlen(reason)), .text = error, .took_ms = http_req_waited_ms(r)};

    snprintf(error, sizeof error, "status %d, %.300s", status, text);
    request_results_fail(vs_of(r)->results, class_of(r), &f);
}

void client_results_end(const struct http_req *r)
{
    struct request_results *results = vs_of(r)->results;

    if (!request_is_of_client(r))
        return;
    request_results_close(results, class_of(r));
    request_results_add_bytes(results, class_of(r) == REQUEST_READ ? r->sent_bytes : 0, r->body_bytes);
    if (r->replied && (r->status < 400 || r->status == 404))
        request_results_succeed(results, class_of(r));
    else if (http_req_is_abandoned(r))
        request_results_abandon(results, class_of(r), http_req_waited_ms(r));
}
