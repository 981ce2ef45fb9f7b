/* The forms in which users write the address of a server: HOST, HOST:PORT and a URL.  The rest of the program knows only HOST:PORT
 * (net/addr.h).  Pure functions; any thread. */
#ifndef DFS_NET_ADDRESS_FORMS_H
#define DFS_NET_ADDRESS_FORMS_H

#include "net/addr.h"

/* The ports have no suffix, because they are also turned into text. */
#define DEFAULT_MASTER_PORT 9333
#define DEFAULT_VOLUME_PORT 8080
#define DEFAULT_S3_PORT     8333
#define DEFAULT_AGENT_PORT  9340
#define DEFAULT_NBD_PORT    10809

#define PORT_DIGITS(number)    #number
#define PORT_TEXT(port)        PORT_DIGITS(port)
#define LOOPBACK_ADDRESS(port) "127.0.0.1:" PORT_TEXT(port)
#define DEFAULT_MASTER_ADDRESS LOOPBACK_ADDRESS(DEFAULT_MASTER_PORT)
#define DEFAULT_AGENT_ADDRESS  LOOPBACK_ADDRESS(DEFAULT_AGENT_PORT)
#define DEFAULT_NBD_ADDRESS    LOOPBACK_ADDRESS(DEFAULT_NBD_PORT)
#define DEFAULT_S3_ENDPOINT    "http://" LOOPBACK_ADDRESS(DEFAULT_S3_PORT)

/* Returns a view of the part of a URL between its scheme and its final slash, or else the text itself. */
struct bytes address_authority(struct bytes text);

/* Writes the host, without brackets, and the port, which is 0 if the text names none.  Returns false if the text
 * has none of the forms.  A number is no host, because it is more likely a port, and neither is what looks like an
 * option. */
bool address_split(struct bytes text, char host[ADDR_HOST_MAX + 1], uint16_t *port);

/* Writes the address as addr_parse() takes it, with default_port if it names none.  Returns false if
 * address_split() does, and for an IPv6 address without brackets whose last group may be meant as the port. */
bool address_complete(struct bytes text, uint16_t default_port, char out[ADDR_TEXT_MAX]);

/* The same for a volume server, as the masters name it: with the usual port if it has none, and without a gRPC port. */
bool address_of_volume_server(struct bytes text, char out[ADDR_TEXT_MAX]);

/* Completes each entry of a comma-separated list.  An invalid entry and the word "none" stay as they are, and so does a list that
 * needs no change.  The caller frees the result, which is NULL if there is no memory. */
char *address_list_complete(const char *list, uint16_t default_port);

/* Whether an entry of the list begins with https://. */
bool address_list_has_https(const char *list);

#endif
