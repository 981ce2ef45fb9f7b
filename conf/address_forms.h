/* The forms in which users write the address of a server: HOST, HOST:PORT and a URL.  The rest of the program knows only HOST:PORT
 * (net/addr.h).  Pure functions; any thread. */
#ifndef DFS_CONF_ADDRESS_FORMS_H
#define DFS_CONF_ADDRESS_FORMS_H

#include "net/addr.h"

#define DEFAULT_MASTER_PORT 9333u
#define DEFAULT_VOLUME_PORT 8080u
#define DEFAULT_AGENT_PORT  9340u
#define DEFAULT_NBD_PORT    10809u

/* Writes the address as addr_parse() takes it, with default_port if it names none.  Returns false if the text has none of the
 * forms.  A number is no host, because it is more likely a port, and neither is what looks like an option. */
bool address_complete(struct bytes text, uint16_t default_port, char out[ADDR_TEXT_MAX]);

/* Completes each entry of a comma-separated list.  An invalid entry and the word "none" stay as they are, and so does a list that
 * needs no change.  The caller frees the result, which is NULL if there is no memory. */
char *address_list_complete(const char *list, uint16_t default_port);

/* Whether an entry of the list begins with https://. */
bool address_list_has_https(const char *list);

#endif
