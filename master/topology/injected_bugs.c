/* Defines the variable that selects an injected bug. */
#include "master/topology/injected_bugs.h"

enum master_bug_kind master_bug;
