/* fleet MASTER[,MASTER...] PORT SERVERS VOLUMES REPLICAS PULSE_SECONDS FULL_LISTS
 *
 * Takes commands from its input, one a line, and prints its status as a line of JSON after each.  Masters and servers are named by
 * their index.  It ends with its input.
 *
 *   status
 *   load MASTER PER_SECOND COUNT FILE_BYTES TARGET    responds when all assigns have ended
 *   list MASTER                                       responds when VolumeList has ended
 *   subscribe MASTER
 *   off SERVER, on SERVER
 *   lose SERVER                                       a volume, without telling the masters
 */
#include "tests/scale/fleet.h"

#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/rand.h"

static struct fleet_options options;
static struct loop *loop;
static char line[512];
static sem_t responded;

static void respond(void)
{
    struct jsonw w;
    struct bytes text;

    jsonw_init(&w, false);
    jsonw_object(&w);
    servers_status(&w);
    clients_status(&w);
    jsonw_object_end(&w);
    CHECK(jsonw_done(&w, &text) == 0);
    printf("%.*s\n", (int)text.n, text.p);
    fflush(stdout);
    jsonw_release(&w);
    sem_post(&responded);
}

static void obey(struct loop_msg *)
{
    struct load l = {.done = respond};
    char verb[16] = "";
    unsigned who = 0;
    int words = sscanf(line, "%15s %u %u %u %u %255s", verb, &who, &l.per_s, &l.count, &l.file_bytes, l.target);

    l.master = &options.masters[who % options.master_count];
    if (strcmp(verb, "load") == 0 && words == 6) {
        clients_load(loop, &l);
        return;
    }
    if (strcmp(verb, "list") == 0) {
        clients_list(loop, l.master, respond);
        return;
    }
    if (strcmp(verb, "subscribe") == 0)
        clients_subscribe(loop, l.master);
    else if (strcmp(verb, "on") == 0 || strcmp(verb, "off") == 0)
        servers_switch(who % options.servers, strcmp(verb, "on") == 0);
    else if (strcmp(verb, "lose") == 0)
        servers_lose_volume(who % options.servers);
    else
        CHECK(strcmp(verb, "status") == 0);
    respond();
}

static void start(struct loop_msg *)
{
    servers_start(loop, &options);
}

static int add_master(struct bytes entry, void *)
{
    return options.master_count < FLEET_MASTERS_MAX ? addr_parse(entry, &options.masters[options.master_count++]) : DFS_EINVAL;
}

static bool parse_arguments(int argc, char **argv)
{
    struct fleet_options *o = &options;
    uint32_t *numbers[] = {&o->port, &o->servers, &o->volumes, &o->replicas, &o->pulse_s, &o->full_lists};

    if (argc != 2 + (int)ARRAY_LEN(numbers) || addr_list_each(bytes_str(argv[1]), add_master, NULL) != 0)
        return false;
    for (size_t i = 0; i < ARRAY_LEN(numbers); i++)
        *numbers[i] = (uint32_t)strtoul(argv[2 + i], NULL, 10);
    return o->master_count > 0 && o->servers > 0 && o->replicas > 0 && o->replicas <= FLEET_REPLICAS_MAX &&
           o->servers % o->replicas == 0 && o->pulse_s > 0;
}

int main(int argc, char **argv)
{
    struct loop_msg starting = {.run = start}, command = {.run = obey};
    struct rlimit files;

    if (!parse_arguments(argc, argv)) {
        fprintf(stderr, "usage: fleet MASTER[,MASTER...] PORT SERVERS VOLUMES COPIES PULSE_SECONDS FULL_LISTS\n");
        return 2;
    }
    CHECK(getrlimit(RLIMIT_NOFILE, &files) == 0);
    files.rlim_cur = files.rlim_max;
    CHECK(setrlimit(RLIMIT_NOFILE, &files) == 0);
    CHECK(rand_init() == 0 && sem_init(&responded, 0, 0) == 0 && loop_new("fleet", &loop) == 0 && loop_start(loop) == 0);
    loop_post(loop, &starting);
    while (fgets(line, sizeof line, stdin) != NULL) {
        loop_post(loop, &command);
        sem_wait(&responded);
    }
    _Exit(0); /* with the loop still running: to the masters all servers die at once */
}
