#include "net/http/cluster_key.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "net/ascii.h"

void cluster_key_init(struct cluster_key *k)
{
    memset(k, 0, sizeof *k);
    pthread_mutex_init(&k->lock, NULL);
}

void cluster_key_release(struct cluster_key *k)
{
    pthread_mutex_destroy(&k->lock);
}

void cluster_key_make(char out[CLUSTER_KEY_BYTES + 1])
{
    rand_text(out);
}

bool cluster_key_is_text(const char *text)
{
    size_t n = 0;
    while (n <= CLUSTER_KEY_BYTES && ascii_is_alnum(text[n]))
        n++;
    return n == CLUSTER_KEY_BYTES && text[n] == '\0';
}

void cluster_key_set(struct cluster_key *k, const char *text)
{
    if (!cluster_key_is_text(text))
        return;
    pthread_mutex_lock(&k->lock);
    if (strcmp(k->now, text) != 0) {
        memcpy(k->before, k->now, sizeof k->before);
        memcpy(k->now, text, sizeof k->now);
    }
    pthread_mutex_unlock(&k->lock);
}

const char *cluster_key_line(struct cluster_key *k, char out[CLUSTER_KEY_LINE_MAX])
{
    out[0] = '\0';
    pthread_mutex_lock(&k->lock);
    if (k->now[0] != '\0')
        snprintf(out, CLUSTER_KEY_LINE_MAX, CLUSTER_KEY_HEADER ": %s\r\n", k->now);
    pthread_mutex_unlock(&k->lock);
    return out;
}

/* Takes as long whatever the first wrong byte is. */
static bool same(const char *key, struct bytes given)
{
    return key[0] != '\0' && sodium_memcmp(key, given.p, CLUSTER_KEY_BYTES) == 0;
}

bool cluster_key_is_in(const char *key, const struct http_head *head)
{
    struct bytes given = http_header_get(head, CLUSTER_KEY_HEADER);
    return given.n == CLUSTER_KEY_BYTES && same(key, given);
}

bool cluster_key_allows(struct cluster_key *k, const struct http_head *head)
{
    struct bytes given = http_header_get(head, CLUSTER_KEY_HEADER);
    if (given.n != CLUSTER_KEY_BYTES)
        return false;
    pthread_mutex_lock(&k->lock);
    bool is_now = same(k->now, given), is_before = same(k->before, given);
    pthread_mutex_unlock(&k->lock);
    return is_now || is_before;
}
