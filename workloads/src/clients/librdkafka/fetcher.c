/*
 * librdkafka's fetcher, without a read of uninitialized memory. See workloads/build.rs.
 *
 * A Fetch response can name a new leader for one partition and none for another. librdkafka then
 * counts both but initializes only the first, and uses the other's garbage as an array index
 * (confluentinc/librdkafka#5280, unfixed in 2.16). These macros count only initialized entries.
 */
#include "rdkafka_int.h"
#include "rdkafka_request.h"

#define rd_kafkap_leader_discovery_set_topic(buffer, update, topic, ...)         \
    (rd_kafkap_leader_discovery_set_topic(buffer, update, topic, __VA_ARGS__), \
     (update)->metadata.topics[topic].partition_cnt = 0)

#define rd_kafkap_leader_discovery_set_CurrentLeader(buffer, update, topic, ...)         \
    (rd_kafkap_leader_discovery_set_CurrentLeader(buffer, update, topic, __VA_ARGS__), \
     (update)->metadata.topics[topic].partition_cnt++)

#include "rdkafka_fetcher.c"
