/* The functions through which a script injects faults (kit/simulation/).  Hosts are given as IPv4 addresses in text. */
#include <stdio.h>

#include "tests/sim/preload.h"
#include "tests/sim/undo_log.h"

/* Returns whether the caller runs in a simulation.  The other functions require that. */
EXPORT int sim_is_active(void);

/* While it is paused, the clock stands still, and the calling thread starts and awaits programs outside the simulation.  Pauses
 * nest. */
EXPORT void sim_pause(int paused);

/* Ends the hash of the schedule.  The rest is Python's exit, whose order depends on the addresses of its objects. */
EXPORT void sim_end_schedule(void);

/* Returns whether a process listens on the port, or on any if that is 0. */
EXPORT int sim_listens(int pid, int port);

/* Sets the mean time that a segment takes on every link. */
EXPORT void sim_set_latency(int us);

/* Delays what one host sends to another, or drops it if delay_ms is -1.  With -2 new connections are refused.  A port other than 0
 * limits that to its connections. */
EXPORT void sim_impair_link(const char *from, const char *to, int port, int delay_ms);
/* Limits the rate of what one host sends to another.  A segment that has to queue is lost with that probability. */
EXPORT void sim_limit_link(const char *from, const char *to, int bytes_per_s, int loss_percent);
/* Adds a struct packet_filter.  A host may be NULL, which matches all. */
EXPORT void sim_filter_packets(const char *from, const char *to, int port, int loss_percent, int max_bytes);
EXPORT void sim_forget_connections(const char *host);
/* Ends all faults of the network. */
EXPORT void sim_heal_links(void);

/* Returns the id of a process's thread, in the order of their creation, or -1 after the last. */
EXPORT int sim_thread_id(int pid, int index);
/* Stops a thread if it is waiting, and returns whether it has. */
EXPORT int sim_stop_thread(int pid, int tid);
EXPORT void sim_resume_thread(int pid, int tid);

/* Makes the allocations of at least that size fail in a process with preload/no_memory.c, or none if it is 0. */
EXPORT void sim_refuse_memory(int pid, int bytes);
/* For that library.  It spares the allocations that the code at `caller` makes for the simulation itself. */
EXPORT int sim_is_memory_refused(size_t bytes, const void *caller);

/* Limits the process to so many thousandths of a CPU, or lifts the limit if that is 0. */
EXPORT void sim_limit_cpu(int pid, int millicpus, int neighbor_ms, int handshake_us);

/* Sets the wall clock of a host ahead of the others, or behind them. */
EXPORT void sim_set_clock(const char *host, int ahead_s);

/* Puts a host into a site, which is not 0. */
EXPORT void sim_set_site(const char *host, int site);
/* Returns the KiB that have been sent from one site to another. */
EXPORT int sim_crossed_kib(void);
/* Appends those bytes to a file that exists, until it is called with "". */
EXPORT void sim_capture(const char *path);

/* Makes a directory a simulated disk, and returns the number of that disk. */
EXPORT int sim_add_disk(const char *path);

/* `faults` is a set of enum disk_fault. */
EXPORT void sim_set_disk_faults(int disk, int faults);

/* With bytes_per_s 0, the disk has no limit. */
EXPORT void sim_set_disk_capacity(int disk, int seek_us, int bytes_per_s);

/* What has been read from the disk since its capacity was set. */
EXPORT int sim_disk_read_kib(int disk);

/* Makes everything on the disk durable. */
EXPORT void sim_sync_disk(int disk);

/* Gives the bytes [from, to) of the open file a set of enum file_fault, in place of any earlier bad file.  The caller keeps the
 * file open, so that its inode is not used again. */
EXPORT void sim_set_bad_file(int fd, int faults, int from, int to);

/* Returns the faults that the bad file still has. */
EXPORT int sim_bad_file_faults(void);

/* Returns how many calls have failed because of the bad file. */
EXPORT int sim_bad_file_failed_calls(void);

int sim_is_active(void)
{
    return self != NULL;
}

void sim_pause(int paused)
{
    world->paused += paused != 0 ? 1 : -1;
}

void sim_end_schedule(void)
{
    world->is_over = true;
}

int sim_listens(int pid, int port)
{
    for (const struct tcp_socket *s = world->network.sockets; s < world->network.sockets + world->network.socket_count; s++)
        if (s->state == SOCKET_LISTENING && s->owner->pid == pid && (port == 0 || s->local.port == port))
            return true;
    return false;
}

void sim_set_latency(int us)
{
    world->network.latency_ns = (uint64_t)us * US;
}

void sim_impair_link(const char *from, const char *to, int port, int delay_ms)
{
    uint32_t from_ip = host_with(from)->ip;
    uint64_t delay_ns = delay_ms == -2 ? LINK_REFUSES : delay_ms < 0 ? LINK_CUT : (uint64_t)delay_ms * MS;

    tcp_add_rule((struct link_rule){.from = from_ip, .to = host_with(to)->ip, .port = (uint16_t)port, .delay_ns = delay_ns});
}

void sim_limit_link(const char *from, const char *to, int bytes_per_s, int loss_percent)
{
    struct link_rule rule = {.bytes_per_s = (uint64_t)bytes_per_s, .loss_percent = (uint32_t)loss_percent};

    rule.from = host_with(from)->ip;
    rule.to = host_with(to)->ip;
    tcp_add_rule(rule);
}

void sim_filter_packets(const char *from, const char *to, int port, int loss_percent, int max_bytes)
{
    struct packet_filter filter = {.port = port, .loss_percent = (uint32_t)loss_percent, .max_bytes = (uint32_t)max_bytes};

    filter.from = from != NULL ? host_with(from)->ip : 0;
    filter.to = to != NULL ? host_with(to)->ip : 0;
    tcp_add_filter(filter);
}

void sim_forget_connections(const char *host)
{
    tcp_forget_connections(host_with(host)->ip);
}

void sim_heal_links(void)
{
    tcp_heal();
}

static struct thread *first_thread(int pid)
{
    const struct process *p = process_find(pid);

    return p != NULL ? p->threads : NULL;
}

int sim_thread_id(int pid, int index)
{
    for (const struct thread *t = first_thread(pid); t != NULL; t = t->next)
        if (t->tid != 0 && index-- == 0)
            return t->tid;
    return -1;
}

int sim_stop_thread(int pid, int tid)
{
    for (struct thread *t = first_thread(pid); t != NULL; t = t->next) {
        if (t->tid == tid && t->state == THREAD_WAITING) {
            thread_set_stopped(t, true);
            return true;
        }
    }
    return false;
}

void sim_resume_thread(int pid, int tid)
{
    for (struct thread *t = first_thread(pid); t != NULL; t = t->next)
        if (t->tid == tid)
            thread_set_stopped(t, false);
}

void sim_refuse_memory(int pid, int bytes)
{
    struct process *p = process_find(pid);

    if (p != NULL)
        p->refused_bytes = (size_t)bytes;
}

void sim_limit_cpu(int pid, int millicpus, int neighbor_ms, int handshake_us)
{
    struct process *p = process_find(pid);

    if (p == NULL)
        return;
    world->handshake_ns = (uint64_t)handshake_us * US;
    p->millicpus = (uint32_t)millicpus;
    p->neighbor_ns = millicpus != 0 ? (uint64_t)neighbor_ms * MS : 0;
}

int sim_is_memory_refused(size_t bytes, const void *caller)
{
    Dl_info own, callers;

    if (self == NULL || self->process->refused_bytes == 0 || bytes < self->process->refused_bytes)
        return false;
    return dladdr(&world, &own) == 0 || dladdr(caller, &callers) == 0 || own.dli_fbase != callers.dli_fbase;
}

void sim_set_clock(const char *host, int ahead_s)
{
    host_with(host)->clock_offset_ns = ahead_s * (int64_t)SEC;
}

void sim_set_site(const char *host, int site)
{
    host_with(host)->site = (uint32_t)site;
}

int sim_crossed_kib(void)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < world->host_count; i++)
        bytes += world->hosts[i].crossed_bytes;
    return (int)(bytes / 1024);
}

void sim_capture(const char *path)
{
    snprintf(world->capture_path, sizeof world->capture_path, "%s", path);
}

int sim_add_disk(const char *path)
{
    if (world->disk_count == DISKS_MAX)
        world_fail("more than %d disks", DISKS_MAX);
    snprintf(world->disks[world->disk_count].path, PATH_BYTES, "%s", path);
    return (int)world->disk_count++;
}

void sim_set_disk_faults(int disk, int faults)
{
    world->disks[disk].faults = (uint32_t)faults;
}

void sim_set_disk_capacity(int disk, int seek_us, int bytes_per_s)
{
    world->disks[disk].capacity = (struct disk_capacity){.seek_ns = (uint64_t)seek_us * 1000, .bytes_per_s = (uint64_t)bytes_per_s};
}

int sim_disk_read_kib(int disk)
{
    return (int)(world->disks[disk].capacity.read_bytes >> 10);
}

void sim_sync_disk(int disk)
{
    undo_log_clear(&world->disks[disk]);
}

void sim_set_bad_file(int fd, int faults, int from, int to)
{
    struct stat st;

    if (REAL(fstat)(fd, &st) == -1)
        world_fail("descriptor %d is not open", fd);
    world->bad_file = (struct bad_file){
        .device = st.st_dev, .inode = st.st_ino, .from = (uint64_t)from, .to = (uint64_t)to, .faults = (uint32_t)faults};
}

int sim_bad_file_faults(void)
{
    return (int)world->bad_file.faults;
}

int sim_bad_file_failed_calls(void)
{
    return (int)world->bad_file.failed_calls;
}
