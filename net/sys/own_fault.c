/* Asks the kernel for what a few requests would need, because the failures themselves occur in too many places to be counted. */
#include "net/sys/own_fault.h"

#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <unistd.h>

#include "net/sys/log.h"
#include "net/sys/roll_call.h"

#define DESCRIPTORS_NEEDED     4u
/* A process at its limit gets a few back whenever connections end, and will need them again. */
#define DESCRIPTORS_TO_RECOVER 32u
#define MEMORY_NEEDED_BYTES    (1u << 20)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char fault[OWN_FAULT_TEXT_MAX], found_by_daemon[OWN_FAULT_TEXT_MAX];
static uint32_t without_descriptors_ms, without_memory_ms;

static bool has_descriptors(uint32_t wanted)
{
    int fds[DESCRIPTORS_TO_RECOVER];
    uint32_t count = 0;

    while (count < wanted && (fds[count] = eventfd(0, EFD_CLOEXEC)) != -1)
        count++;
    for (uint32_t i = 0; i < count; i++)
        close(fds[i]);
    return count == wanted;
}

static bool has_memory(void)
{
    void *p = mmap(NULL, MEMORY_NEEDED_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (p == MAP_FAILED)
        return false;
    munmap(p, MEMORY_NEEDED_BYTES);
    return true;
}

/* Returns whether the lack has lasted long enough. */
static bool count_lack(uint32_t *lack_ms, bool is_available, uint32_t passed_ms)
{
    if (is_available)
        *lack_ms = 0;
    else if (*lack_ms <= ROLL_CALL_STOPPED_MS)
        *lack_ms += passed_ms;
    return *lack_ms > ROLL_CALL_STOPPED_MS;
}

static void publish(const char text[OWN_FAULT_TEXT_MAX])
{
    if (strcmp(text, fault) == 0)
        return;
    pthread_mutex_lock(&lock);
    memcpy(fault, text, sizeof fault);
    pthread_mutex_unlock(&lock);
    if (text[0] != '\0')
        log_error("this process cannot work, because %s", text);
    else
        log_info("this process can work again");
}

bool own_fault_tick(const char *stopped_thread, uint32_t passed_ms)
{
    uint32_t wanted = without_descriptors_ms > 0 ? DESCRIPTORS_TO_RECOVER : DESCRIPTORS_NEEDED;
    bool lacks_descriptors = count_lack(&without_descriptors_ms, has_descriptors(wanted), passed_ms);
    bool lacks_memory = count_lack(&without_memory_ms, has_memory(), passed_ms);
    char text[OWN_FAULT_TEXT_MAX];

    pthread_mutex_lock(&lock);
    memcpy(text, found_by_daemon, sizeof text);
    pthread_mutex_unlock(&lock);
    if (stopped_thread[0] != '\0')
        snprintf(text, sizeof text, "its thread %s has stopped", stopped_thread);
    else if (lacks_descriptors || lacks_memory)
        snprintf(text, sizeof text, "it has run out of %s", lacks_memory ? "memory" : "file descriptors");
    publish(text);
    return text[0] != '\0' || without_descriptors_ms > 0 || without_memory_ms > 0;
}

void own_fault_set(const char *text)
{
    pthread_mutex_lock(&lock);
    snprintf(found_by_daemon, sizeof found_by_daemon, "%s", text);
    pthread_mutex_unlock(&lock);
}

bool own_fault_get(char text[OWN_FAULT_TEXT_MAX])
{
    pthread_mutex_lock(&lock);
    memcpy(text, fault, sizeof fault);
    pthread_mutex_unlock(&lock);
    return text[0] != '\0';
}
