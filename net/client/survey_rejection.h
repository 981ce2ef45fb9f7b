/* Tells masters that reject the caller from masters that are down, in a survey (master_survey.h) that has no best master. */
#ifndef DFS_NET_CLIENT_SURVEY_REJECTION_H
#define DFS_NET_CLIENT_SURVEY_REJECTION_H

#include "net/client/master_survey.h"

/* The master whose error to report: the first that has rejected the caller, or else the first of the list.  The error of a
 * rejection is the master's own text, which names the step that admits the caller. */
const struct surveyed *survey_first_failure(const struct survey *s);

#endif
