/* Keeps the masters' announcements, and applies them. */
#include "net/tls/encryption.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "net/keyring.h"
#include "net/load/tenant.h"
#include "net/local_peer.h"
#include "net/sys/clock.h"
#include "net/sys/sock.h"
#include "net/text/ascii.h"

#define ENTRY_BYTES       (ADDR_TEXT_MAX + 2)
#define OTHER_KEYS_MAX    8u
#define OTHER_KEY_KEPT_MS 15000u /* longer than a rejected server waits before it calls again */

static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
static char *complete, *partial; /* the last announcement that was complete, and the last list after it; or NULL */
static atomic_bool is_announced, has_plain_servers;
static bool exempts_content;
static struct other_key {
    char host[ADDR_HOST_MAX + 1];
    uint64_t until_ms;
} other_keys[OTHER_KEYS_MAX]; /* under the lock */

static bool has_servers(const char *announcement)
{
    return announcement != NULL && strchr(announcement, ':') != NULL;
}

void encryption_learn(struct bytes announcement)
{
    struct bytes rest = announcement, kind;

    if (announcement.n == 0 || !bytes_split(&rest, ',', &kind) || keyring_count() == 0)
        return;
    bool is_complete = bytes_eq(kind, BYTES_LIT(ENCRYPTION_COMPLETE));
    char *text = rest.n != 0 || (is_complete && has_plain_servers) ? strndup(announcement.p, announcement.n) : NULL;

    if (text != NULL) {
        pthread_rwlock_wrlock(&lock);
        free(partial);
        partial = is_complete ? NULL : text;
        if (is_complete) {
            free(complete);
            complete = text;
        }
        has_plain_servers = has_servers(complete) || has_servers(partial);
        pthread_rwlock_unlock(&lock);
    }
    is_announced = true;
}

static void format_entry(const struct addr *server, char out[ENTRY_BYTES])
{
    out[0] = ',';
    memcpy(out + 1 + addr_join(bytes_str(addr_name(server)), server->port, out + 1), ",", sizeof ",");
}

static bool is_plain_server(const struct addr *to)
{
    char entry[ENTRY_BYTES];

    if (!has_plain_servers || to->role != ADDR_OF_VOLUME_SERVER)
        return false;
    format_entry(to, entry);
    pthread_rwlock_rdlock(&lock);
    bool is_listed = (complete != NULL && strstr(complete, entry) != NULL) || (partial != NULL && strstr(partial, entry) != NULL);
    pthread_rwlock_unlock(&lock);
    return is_listed;
}

static bool has_own_key(void)
{
    return keyring_is_generated() && keyring_enforced();
}

static void remove_entry(char *announcement, const char *entry)
{
    for (char *at; announcement != NULL && (at = strstr(announcement, entry)) != NULL;) {
        const char *rest = at + strlen(entry) - 1;

        memmove(at, rest, strlen(rest) + 1);
    }
}

void encryption_note_gateway_volume(const struct addr *server)
{
    char entry[ENTRY_BYTES];

    if (!has_own_key() || !is_plain_server(server))
        return;
    format_entry(server, entry);
    pthread_rwlock_wrlock(&lock);
    remove_entry(complete, entry);
    remove_entry(partial, entry);
    pthread_rwlock_unlock(&lock);
}

/* Messages to a peer port are encrypted anyway.  Only a generated key says that every gateway can use TLS as well. */
bool encryption_applies(const struct addr *to)
{
    if (to->role == ADDR_OF_GATEWAY)
        return has_own_key();
    if (to->role != ADDR_OF_MASTER && to->role != ADDR_OF_VOLUME_SERVER)
        return false;
    return (is_announced || has_own_key()) && !is_plain_server(to);
}

bool encryption_allows_proof(const struct addr *to)
{
    return !has_own_key() || !is_plain_server(to);
}

void encryption_note_other_key(const char *host)
{
    struct other_key *entry = other_keys;

    pthread_rwlock_wrlock(&lock);
    for (struct other_key *e = other_keys; e < other_keys + OTHER_KEYS_MAX && strcmp(entry->host, host) != 0; e++)
        if (strcmp(e->host, host) == 0 || e->until_ms < entry->until_ms)
            entry = e;
    snprintf(entry->host, sizeof entry->host, "%s", host);
    entry->until_ms = clock_mono_ms() + OTHER_KEY_KEPT_MS;
    pthread_rwlock_unlock(&lock);
}

bool encryption_has_other_key(const char *host)
{
    bool is_noted = false;

    pthread_rwlock_rdlock(&lock);
    for (const struct other_key *e = other_keys; e < other_keys + OTHER_KEYS_MAX; e++)
        is_noted |= clock_mono_ms() < e->until_ms && strcmp(e->host, host) == 0;
    pthread_rwlock_unlock(&lock);
    return is_noted;
}

void encryption_exempt_content(void)
{
    exempts_content = true;
}

bool encryption_is_exempt(const char *tenant)
{
    return exempts_content && tenant != NULL && tenant_is_of_gateway(bytes_str(tenant)) && strcmp(tenant, TENANT_MAINTENANCE) != 0;
}

bool encryption_protects(const struct sock *s)
{
    struct sockaddr_storage peer;

    return s->layer != NULL || (sock_other_name(s->fd, &peer) == 0 && peer_is_on_this_machine(s->fd, (struct sockaddr *)&peer));
}
