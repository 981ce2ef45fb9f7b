/* Numbers about this process, and the pages that show them.  Any thread. */
#ifndef DFS_VOLUME_HEALTH_VOLUME_STATUS_H
#define DFS_VOLUME_HEALTH_VOLUME_STATUS_H

#include <stdint.h>

struct server_memory {
    uint64_t all_bytes, free_bytes; /* of the machine */
    uint64_t self_bytes, heap_bytes;
};
void server_memory(struct server_memory *m);

struct health_sources;
struct http_req;
struct text_buffer;

/* Appends the text of /metrics. */
void vs_metrics(const struct health_sources *s, struct text_buffer *out);

/* Each responds to a request for its page, on the request's loop. */
void vs_page_status(struct http_req *r, const struct health_sources *s);
void vs_page_findings(struct http_req *r, const struct health_sources *s);
void vs_page_disk_stats(struct http_req *r, const struct health_sources *s);
void vs_page_counter_stats(struct http_req *r, const struct health_sources *s);
void vs_page_memory_stats(struct http_req *r, const struct health_sources *s);
void vs_page_health_stats(struct http_req *r, const struct health_sources *s);
void vs_page_ui(struct http_req *r, const struct health_sources *s);
void vs_page_metrics(struct http_req *r, const struct health_sources *s);
void vs_page_all_metrics(struct http_req *r, const struct health_sources *s); /* with `more_metrics` */
void vs_page_health(struct http_req *r, const struct health_sources *s);
void vs_page_ready(struct http_req *r, const struct health_sources *s);
void vs_page_serving(struct http_req *r, const struct health_sources *s);
void vs_page_favicon(struct http_req *r, const struct health_sources *s);

#endif
