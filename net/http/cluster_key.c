#include "net/http/cluster_key.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "net/text/ascii.h"

void cluster_key_init(struct cluster_key *k)
{
    memset(k, 0, sizeof *k);
    pthread_mutex_init(&k->lock, NULL);
}

void cluster_key_release(struct cluster_key *k)
{
    pthread_mutex_destroy(&k->lock);
}

void cluster_key_generate(char out[CLUSTER_KEY_BYTES + 1])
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

const char *cluster_key_text(struct cluster_key *k, char out[CLUSTER_KEY_BYTES + 1])
{
    pthread_mutex_lock(&k->lock);
    memcpy(out, k->now, sizeof k->now);
    pthread_mutex_unlock(&k->lock);
    return out;
}

const char *cluster_key_line(struct cluster_key *k, char out[CLUSTER_KEY_LINE_MAX])
{
    char key[CLUSTER_KEY_BYTES + 1];

    out[0] = '\0';
    if (cluster_key_text(k, key)[0] != '\0')
        snprintf(out, CLUSTER_KEY_LINE_MAX, CLUSTER_KEY_HEADER ": %s\r\n", key);
    return out;
}

/* Compares in constant time. */
bool cluster_key_equals(const char *key, struct bytes given)
{
    return given.n == CLUSTER_KEY_BYTES && key[0] != '\0' && sodium_memcmp(key, given.p, CLUSTER_KEY_BYTES) == 0;
}

bool cluster_key_accepts(struct cluster_key *k, struct bytes given)
{
    if (given.n != CLUSTER_KEY_BYTES)
        return false;
    pthread_mutex_lock(&k->lock);
    bool is_now = cluster_key_equals(k->now, given), is_before = cluster_key_equals(k->before, given);
    pthread_mutex_unlock(&k->lock);
    return is_now || is_before;
}

bool cluster_key_is_in(const char *key, const struct http_head *head)
{
    return cluster_key_equals(key, http_header_get(head, CLUSTER_KEY_HEADER));
}

bool cluster_key_allows(struct cluster_key *k, const struct http_head *head)
{
    return cluster_key_accepts(k, http_header_get(head, CLUSTER_KEY_HEADER));
}
