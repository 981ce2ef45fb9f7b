/* Writes and reads the header with a server's times. */
#include "net/http/http_timing.h"

#include <inttypes.h>
#include <stdio.h>

#include "net/http/http_server.h"
#include "net/http/http_wait.h"
#include "net/sys/clock.h"
#include "net/sys/cpu_shortage.h"

#define NS_PER_US 1000u
#define FIELDS(n) "total=%" n " receive=%" n " disk=%" n " replicas=%" n " busy=%" n " peer="

bool http_timing_is_wanted(const struct http_req *r)
{
    return http_header_get(&r->head, HTTP_TIMING_HEADER).p != NULL;
}

void http_timing_reply(struct http_req *r, const struct http_timing *phases, uint64_t paused_ns)
{
    uint64_t now_ns = clock_mono_ns(), received_ns = (loop_now_ms(r->loop) - http_req_waited_ms(r)) * NS_PER_MS;
    uint64_t receive_ns = received_ns - min_u64(received_ns, r->start_ns + paused_ns);

    http_reply_headerf(r, HTTP_TIMING_HEADER, FIELDS(PRIu64) "%s", (now_ns - r->start_ns) / NS_PER_US, receive_ns / NS_PER_US,
                       phases->disk_us, phases->replicas_us, cpu_shortage_measure_loop(), phases->peer);
}

bool http_timing_parse(const struct http_head *head, struct http_timing *out)
{
    char text[sizeof out->peer + 200];
    int peer_at = 0;

    snprintf(text, sizeof text, "%.*s", BYTES_SHOWN(http_header_get(head, HTTP_TIMING_HEADER), sizeof text - 1));
    if (sscanf(text, FIELDS("12" SCNu64) "%n", &out->total_us, &out->receive_us, &out->disk_us, &out->replicas_us,
               &out->busy_percent, &peer_at) != 5 ||
        peer_at == 0)
        return false;
    snprintf(out->peer, sizeof out->peer, "%s", text + peer_at);
    return true;
}
