/* Polls the masters' findings. */
#include "net/client/master_service.h"

#include <stdio.h>
#include <string.h>

#include "net/client/master_start.h"
#include "net/client/master_survey.h"
#include "net/health/advice.h"
#include "net/health/findings.h"
#include "net/sys/clock.h"

#define SERVICE_PATIENCE_MS 10000u
#define QUIET_MS            2000u /* a cluster that starts is ready by then */
#define POLL_MS             100u
#define SURVEY_MS           2000u

static bool is_kind(const json_t *finding, enum finding_kind kind)
{
    return strcmp(survey_text(finding, "Kind"), finding_kind_name(kind)) == 0;
}

/* The finding that no volume server is online names no server. */
static const json_t *find_obstacle(const json_t *health)
{
    const json_t *findings = json_object_get(health, "Findings");

    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *f = json_array_get(findings, i);

        if (is_kind(f, FINDING_NO_LEADER) || (is_kind(f, FINDING_SERVER_DOWN) && survey_text(f, "Server")[0] == '\0'))
            return f;
    }
    return NULL;
}

static void say_obstacle(const char *tool, const json_t *finding)
{
    char line[2 * FINDING_TEXT_MAX + 100];

    snprintf(line, sizeof line, "dfs %s: waiting: %s %s", tool, survey_text(finding, "What"), survey_text(finding, "Advice"));
    advice_print(stderr, line, strlen(line));
    fputc('\n', stderr);
}

void masters_await_service(const char *tool, const char *masters, struct sync_client *c)
{
    struct found_master master = {0};
    uint64_t began_ms = clock_mono_ms();
    bool is_waiting = survey_find_master(masters, SURVEY_MS, false, &master) == 0;
    bool has_said = false;

    while (is_waiting) {
        json_t *health = sync_get_json(c, &master.addr, "/cluster/health", NULL);
        const json_t *obstacle = find_obstacle(health);
        uint64_t waited_ms = clock_mono_ms() - began_ms;

        if (obstacle != NULL && !has_said && waited_ms >= QUIET_MS) {
            say_obstacle(tool, obstacle);
            has_said = true;
        }
        if (obstacle != NULL)
            masters_note_start();
        is_waiting = (obstacle != NULL || (health == NULL && masters_may_reopen() && servers_all_refuse(master.name))) &&
                     waited_ms < SERVICE_PATIENCE_MS;
        json_decref(health);
        if (is_waiting)
            clock_sleep_ms(POLL_MS);
    }
    json_decref(master.status);
}
