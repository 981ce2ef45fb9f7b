/* Parses the response of a master that waits for its directory. */
#include "net/client/waiting_response.h"

#include <jansson.h>

uint16_t waiting_response_port(struct bytes body)
{
    json_t *document = json_loadb(body.p, body.n, 0, NULL);
    json_int_t port = json_integer_value(json_object_get(document, WAITING_VOLUME_PORT));

    json_decref(document);
    return port > 0 && port <= UINT16_MAX ? (uint16_t)port : 0;
}
