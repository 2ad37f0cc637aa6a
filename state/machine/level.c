#include "state/machine/level.h"

uint32_t machine_level_max(void)
{
    return 1;
}

uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    (void)command;
    return 1;
}
