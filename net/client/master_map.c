/* Decides which routes are usable, and encodes them.  The file has these lines:
 *
 *   given LIST
 *   cluster ID
 *   route ADDRESS MASTER     for each usable route
 */
#include "net/client/master_map.h"

#include <stdio.h>
#include <string.h>

#include "net/text/ascii.h"

/* ---- addresses ---- */

/* The gRPC port does not count, because a list for HTTP may omit it. */
static bool is_same(const char *a, const char *b)
{
    struct addr x;
    struct addr y;

    if (addr_parse(bytes_str(a), &x) != 0 || addr_parse(bytes_str(b), &y) != 0)
        return false;
    return x.port == y.port && strcmp(x.host, y.host) == 0;
}

/* Omits the gRPC port if it is the default.  Returns false if the text is not one address. */
static bool copy_address(struct bytes text, char out[ADDR_TEXT_MAX])
{
    struct addr a;

    if (text.n >= ADDR_TEXT_MAX || addr_parse(text, &a) != 0)
        return false;
    for (size_t i = 0; i < text.n; i++)
        if (text.p[i] <= ' ' || text.p[i] > '~' || text.p[i] == ',')
            return false;
    if (a.grpc_port == a.port + ADDR_GRPC_PORT_STEP)
        addr_format(&a, out);
    else
        snprintf(out, ADDR_TEXT_MAX, "%.*s", (int)text.n, text.p);
    return true;
}

static bool is_member(const struct master_map *m, const char *name)
{
    for (uint32_t i = 0; i < m->member_count; i++)
        if (is_same(m->members[i], name))
            return true;
    return false;
}

static struct master_map_route *find_route(struct master_map *m, const char *address)
{
    for (struct master_map_route *r = m->routes; r < m->routes + m->route_count; r++)
        if (is_same(r->address, address))
            return r;
    return NULL;
}

/* ---- changes ---- */

static int add_given(struct bytes entry, void *arg)
{
    struct master_map *m = arg;
    struct master_map_route r = {.is_given = true};

    if (m->route_count < MASTER_MAP_GIVEN_MAX && copy_address(entry, r.address) && find_route(m, r.address) == NULL)
        m->routes[m->route_count++] = r;
    return 0;
}

void master_map_init(struct master_map *m, const char *given)
{
    m->given = given;
    m->cluster_id[0] = '\0';
    m->member_count = 0;
    m->route_count = 0;
    addr_list_each(bytes_str(given), add_given, m);
}

static void add_member(struct master_map *m, struct bytes name)
{
    char member[ADDR_TEXT_MAX];

    if (m->member_count < MASTER_MAP_MEMBERS_MAX && copy_address(name, member) && !is_member(m, member))
        memcpy(m->members[m->member_count++], member, sizeof member);
}

/* An existing one gets the new spelling, because the member's gRPC port may have changed. */
static void add_learned(struct master_map *m, const char *address)
{
    struct master_map_route *r = find_route(m, address);

    if (r == NULL && m->route_count < MASTER_MAP_ROUTES_MAX) {
        r = &m->routes[m->route_count++];
        *r = (struct master_map_route){.is_given = false};
    }
    if (r != NULL && !r->is_given)
        snprintf(r->address, sizeof r->address, "%s", address);
}

void master_map_set_members(struct master_map *m, const char *cluster_id, const char *const *names, size_t count)
{
    uint32_t kept = 0;

    snprintf(m->cluster_id, sizeof m->cluster_id, "%s", cluster_id);
    m->member_count = 0;
    for (size_t i = 0; i < count; i++)
        add_member(m, bytes_str(names[i]));
    for (uint32_t i = 0; i < m->route_count; i++)
        if (m->routes[i].is_given || is_member(m, m->routes[i].address))
            m->routes[kept++] = m->routes[i];
    m->route_count = kept;
    for (uint32_t i = 0; i < m->member_count; i++)
        add_learned(m, m->members[i]);
}

bool master_map_has_members(const struct master_map *m, const char *const *names, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (!is_member(m, names[i]))
            return false;
    for (uint32_t member = 0; member < m->member_count; member++) {
        size_t i = 0;

        while (i < count && !is_same(names[i], m->members[member]))
            i++;
        if (i == count)
            return false;
    }
    return true;
}

void master_map_note(struct master_map *m, const char *address, const char *master)
{
    struct master_map_route *r = find_route(m, address);

    if (r == NULL)
        return;
    r->is_foreign = master == NULL;
    if (master == NULL || !copy_address(bytes_str(master), r->master))
        r->master[0] = '\0';
}

/* ---- which routes are used ---- */

/* The name of the master that the route leads to, as far as that is known; or "". */
static const char *destination(const struct master_map *m, const struct master_map_route *r)
{
    if (r->is_foreign)
        return "";
    return r->is_given && !is_member(m, r->master) && is_member(m, r->address) ? r->address : r->master;
}

static bool has_route_to(const struct master_map *m, const char *member, bool must_be_given)
{
    for (const struct master_map_route *r = m->routes; r < m->routes + m->route_count; r++)
        if ((r->is_given || !must_be_given) && is_same(destination(m, r), member))
            return true;
    return false;
}

static bool reaches_all_members(const struct master_map *m)
{
    for (uint32_t i = 0; i < m->member_count; i++)
        if (!has_route_to(m, m->members[i], false))
            return false;
    return m->member_count != 0;
}

bool master_map_is_redundant(const struct master_map *m, const struct master_map_route *r)
{
    return !r->is_given && has_route_to(m, r->address, true);
}

bool master_map_is_usable(const struct master_map *m, const struct master_map_route *r)
{
    const char *master = destination(m, r);

    if (r->is_foreign || master_map_is_redundant(m, r))
        return false;
    if (master[0] != '\0')
        return is_member(m, master);
    return r->is_given && !reaches_all_members(m); /* it may be the alias of a member that is down */
}

bool master_map_is_alias(const struct master_map_route *r)
{
    return r->master[0] != '\0' && !is_same(r->master, r->address);
}

static uint32_t count_usable(const struct master_map *m, bool is_given)
{
    uint32_t count = 0;

    for (const struct master_map_route *r = m->routes; r < m->routes + m->route_count; r++)
        count += r->is_given == is_given && master_map_is_usable(m, r);
    return count;
}

bool master_map_is_given_outdated(const struct master_map *m)
{
    return count_usable(m, true) == 0 && count_usable(m, false) != 0;
}

const char *master_map_list(const struct master_map *m, char out[MASTER_LIST_MAX])
{
    bool is_as_given = true;
    uint32_t count = 0;
    size_t n = 0;

    for (const struct master_map_route *r = m->routes; r < m->routes + m->route_count; r++) {
        bool is_usable = master_map_is_usable(m, r);

        is_as_given &= is_usable == r->is_given;
        if (!is_usable || count == MASTER_LIST_ADDRESSES_MAX)
            continue;
        n += (size_t)snprintf(out + n, MASTER_LIST_MAX - n, "%s%s", count != 0 ? "," : "", r->address);
        count++;
    }
    return is_as_given || count == 0 ? m->given : out;
}

/* ---- the file ---- */

void master_map_encode(const struct master_map *m, struct text_buffer *out)
{
    if (count_usable(m, false) == 0)
        return;
    text_printf(out, "given %s\ncluster %s\n", m->given, m->cluster_id);
    for (const struct master_map_route *r = m->routes; r < m->routes + m->route_count; r++)
        if (master_map_is_usable(m, r) && destination(m, r)[0] != '\0')
            text_printf(out, "route %s %s\n", r->address, destination(m, r));
}

/* Takes a line that begins with the word from the file, and returns the rest of that line. */
static bool take_line(struct bytes *file, const char *word, struct bytes *rest)
{
    struct bytes first;

    return bytes_split(file, '\n', rest) && bytes_split(rest, ' ', &first) && bytes_eq(first, bytes_str(word));
}

static bool take_route(struct bytes *file, struct master_map_route *out)
{
    struct bytes line;
    struct bytes address;

    if (!take_line(file, "route", &line) || !bytes_split(&line, ' ', &address))
        return false;
    return copy_address(address, out->address) && copy_address(line, out->master);
}

bool master_map_decode(struct master_map *m, struct bytes file)
{
    struct master_map_route route;
    struct bytes given;
    struct bytes cluster_id;

    if (file.n == 0 || file.p[file.n - 1] != '\n')
        return false;
    if (!take_line(&file, "given", &given) || !bytes_eq(given, bytes_str(m->given)))
        return false;
    if (!take_line(&file, "cluster", &cluster_id) || !uuid_is_text(cluster_id) || file.n == 0)
        return false;
    if (m->cluster_id[0] != '\0' && !bytes_eq(cluster_id, bytes_str(m->cluster_id)))
        return false;
    for (struct bytes rest = file; rest.n != 0;)
        if (!take_route(&rest, &route))
            return false;
    snprintf(m->cluster_id, sizeof m->cluster_id, "%.*s", (int)cluster_id.n, cluster_id.p);
    while (file.n != 0 && take_route(&file, &route)) {
        add_member(m, bytes_str(route.master));
        add_learned(m, route.address);
        master_map_note(m, route.address, route.master);
    }
    return true;
}
