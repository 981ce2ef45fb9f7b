/* Decides how a request to the volume server counts in net/health/request_results.h.  Only clients' requests for files do: the
 * writes that a server accepts as a replica would hide that it fails those of its own clients.  Runs on the request's loop. */
#ifndef DFS_VOLUME_HTTP_CLIENT_RESULTS_H
#define DFS_VOLUME_HTTP_CLIENT_RESULTS_H

struct http_req;

/* Whether the path names a file, or the route that stores one without an id. */
bool request_is_for_file(const struct http_req *r);
/* The same, unless it is a replica write or a preflight. */
bool request_is_of_client(const struct http_req *r);

/* Call the first and the last once for each request, and the second with each error response.  `reason` is its X-Dfs-Reason, or
 * NULL. */
void client_results_begin(const struct http_req *r);
void client_results_error(const struct http_req *r, int status, const char *reason, const char *text);
void client_results_end(const struct http_req *r);

#endif
