/* Keeps the warnings about this process's security configuration. */
#include "net/auth/security_notes.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct security_notes published[NOTES_SOURCES];
static char obstacle[SECURITY_NOTE_BYTES];

void security_notes_add(struct security_notes *notes, const char *text)
{
    for (uint32_t i = 0; i < notes->count; i++)
        if (strncmp(notes->list[i], text, SECURITY_NOTE_BYTES - 1) == 0)
            return;
    if (notes->count == SECURITY_NOTES_MAX - 1)
        text = "further warnings about the security settings are omitted";
    if (notes->count < SECURITY_NOTES_MAX)
        snprintf(notes->list[notes->count++], SECURITY_NOTE_BYTES, "%.*s", (int)SECURITY_NOTE_BYTES - 1, text);
}

void security_notes_merge(struct security_notes *notes, const struct security_notes *more)
{
    for (uint32_t i = 0; i < more->count; i++)
        security_notes_add(notes, more->list[i]);
}

void security_notes_publish(enum security_notes_source source, const struct security_notes *notes)
{
    pthread_mutex_lock(&lock);
    published[source].count = 0;
    security_notes_merge(&published[source], notes);
    pthread_mutex_unlock(&lock);
}

void security_notes_current(struct security_notes *out)
{
    out->count = 0;
    pthread_mutex_lock(&lock);
    for (int source = 0; source < NOTES_SOURCES; source++)
        security_notes_merge(out, &published[source]);
    pthread_mutex_unlock(&lock);
}

void security_obstacle_publish(const char *why)
{
    pthread_mutex_lock(&lock);
    snprintf(obstacle, sizeof obstacle, "%s", why);
    pthread_mutex_unlock(&lock);
}

void security_obstacle_current(char out[SECURITY_NOTE_BYTES])
{
    pthread_mutex_lock(&lock);
    memcpy(out, obstacle, sizeof obstacle);
    pthread_mutex_unlock(&lock);
}
