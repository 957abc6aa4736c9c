"""Works out from a history which node led each replica group, when, and in which term."""
