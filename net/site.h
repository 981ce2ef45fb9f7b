/* The site of this process: the data center that its option -dataCenter names.  A server is near if it is in the same site.
 *
 * A site only orders choices that would otherwise be random, so a wrong one costs time and nothing else.  A process without a site
 * has no near servers.  Any thread, unless stated otherwise. */
#ifndef DFS_NET_SITE_H
#define DFS_NET_SITE_H

#include "needle/label.h"

/* The parameter with which an assign or a lookup names the site of its client. */
#define SITE_PARAMETER "nearDataCenter"
/* The member of a lookup's response that lists the sites, if the client's is not among them. */
#define SITES_MEMBER   "knownDataCenters"
#define SITE_LIST_MAX  512u

/* Copies the name as label_text() does; "" is no site.  On the main thread, before any other has started. */
void site_set(const char *name);
/* The name, or "".  It is valid as long as the process. */
const char *site_name(void);
/* Whether this process has a site. */
bool site_is_set(void);
/* Whether a server in that data center, which may be NULL, is near. */
bool site_is_near(const char *data_center);

/* Adds a name to a list with commas, which begins as "", unless the name is empty, is there already, or does not fit. */
void site_list_add(char list[SITE_LIST_MAX], const char *name);
/* Warns that no server of that kind, such as "volume server", runs in this site.  `known` lists the sites that have one, and may
 * come from the network.  Only the first call of a process has an effect. */
void site_warn_unknown(const char *kind, struct bytes known);
/* Whether that warning has been given. */
bool site_has_warned(void);

#endif
