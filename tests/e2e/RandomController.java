package org.apache.kafka.controller;

import java.lang.reflect.Constructor;
import java.lang.reflect.Executable;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Random;
import java.util.Set;
import java.util.StringJoiner;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.AlterPartitionReassignmentsRequestData;
import org.apache.kafka.common.message.AlterPartitionRequestData;
import org.apache.kafka.common.message.AssignReplicasToDirsRequestData;
import org.apache.kafka.common.message.BrokerHeartbeatRequestData;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.message.CreateTopicsRequestData;
import org.apache.kafka.common.message.ElectLeadersRequestData;
import org.apache.kafka.common.message.RequestHeaderData;
import org.apache.kafka.common.metadata.ConfigRecord;
import org.apache.kafka.common.metadata.FeatureLevelRecord;
import org.apache.kafka.common.metadata.RegisterBrokerRecord;
import org.apache.kafka.common.metadata.RemoveTopicRecord;
import org.apache.kafka.common.metadata.TopicRecord;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.controller.metrics.QuorumControllerMetrics;
import org.apache.kafka.metadata.FinalizedControllerFeatures;
import org.apache.kafka.metadata.KafkaConfigSchema;
import org.apache.kafka.metadata.MetadataRecordSerde;
import org.apache.kafka.metadata.PartitionRegistration;
import org.apache.kafka.server.common.ApiMessageAndVersion;
import org.apache.kafka.server.common.MetadataVersion;
import org.apache.kafka.server.config.ConfigSynonym;

/**
 * Drives the classes of Kafka's controller with random requests, without a cluster.
 *
 * <p>Takes the first seed, the number of sequences, and whether the ELR is enabled. Prints a line for
 * each batch, with its metadata records in Base64, and an empty line after each sequence. Signatures
 * differ between releases, so those methods are called by name.
 */
public final class RandomController {
    private static final int BROKERS = 4;
    private static final int REQUESTS = 120;
    private static final String MIN_ISR = "min.insync.replicas";
    private static final String UNCLEAN = "unclean.leader.election.enable";
    private static final String ELR = "eligible.leader.replicas.version";

    private final Random random;
    private final Map<String, Short> features = new HashMap<>();
    private final Map<Integer, Long> epochs = new HashMap<>();
    /** The brokers whose first log directory has failed. */
    private final Set<Integer> degraded = new HashSet<>();
    private final Object featureControl;
    private final Object configs;
    private final Object cluster;
    private Object replication;
    private Uuid topicId;
    private long offset = 100;

    private RandomController(long seed, boolean hasElr) throws ReflectiveOperationException {
        random = new Random(seed);
        // Its first values are similar for similar seeds.
        random.nextLong();
        Object supported = call(QuorumFeatures.class, "defaultSupportedFeatureMap|defaultFeatureMap");
        featureControl = build(FeatureControlManager.class, Map.of(
                "setQuorumFeatures", create(QuorumFeatures.class, 0, supported, List.of(0))));
        ConfigDef known = new ConfigDef()
                .define(MIN_ISR, ConfigDef.Type.INT, 1, ConfigDef.Importance.HIGH, "")
                .define(UNCLEAN, ConfigDef.Type.BOOLEAN, false, ConfigDef.Importance.HIGH, "");
        Map<String, Object> synonyms = new HashMap<>();
        for (String name : known.names()) {
            synonyms.put(name, List.of(new ConfigSynonym(name)));
        }
        Object types = Map.of(ConfigResource.Type.TOPIC, known, ConfigResource.Type.BROKER, known);
        configs = build(ConfigurationControlManager.class, Map.of(
                "setKafkaConfigSchema", create(KafkaConfigSchema.class, types, synonyms),
                "setFeatureControl", featureControl));
        Map<String, Object> parts = new HashMap<>(Map.of(
                "setClusterId", "cluster",
                "setSessionTimeoutNs", 0L,
                "setFeatureControlManager", featureControl,
                "setMetrics", create(QuorumControllerMetrics.class, Optional.empty(), Time.SYSTEM, 9000)));
        for (Class<?> type : ClusterControlManager.class.getDeclaredClasses()) {
            if (type.getSimpleName().endsWith("ShutdownHandler")) {
                String handler = "handle" + type.getSimpleName().replace("Handler", "");
                parts.put("set" + type.getSimpleName(), Proxy.newProxyInstance(
                        type.getClassLoader(), new Class<?>[] {type}, (it, method, args) -> call(replication, handler, args)));
            }
        }
        cluster = build(ClusterControlManager.class, parts);
        replication = build(ReplicationControlManager.class, Map.of(
                "setConfigurationControl", configs, "setClusterControl", cluster, "setFeatureControl", featureControl));
        call(cluster, "activate");
        features.put(MetadataVersion.FEATURE_NAME, MetadataVersion.LATEST_PRODUCTION.featureLevel());
        if (hasElr) {
            features.put(ELR, (short) 1);
        }
    }

    public static void main(String[] args) throws ReflectiveOperationException {
        for (int sequence = 0; sequence < Integer.parseInt(args[1]); sequence++) {
            new RandomController(Long.parseLong(args[0]) + sequence, Boolean.parseBoolean(args[2])).run();
            System.out.println();
        }
    }

    private void run() throws ReflectiveOperationException {
        List<ApiMessageAndVersion> records = new ArrayList<>();
        for (String name : List.of(MetadataVersion.FEATURE_NAME, ELR)) {
            if (features.containsKey(name)) {
                records.add(versioned(new FeatureLevelRecord().setName(name).setFeatureLevel(features.get(name))));
            }
        }
        records.add(versioned(new ConfigRecord()
                .setResourceType(ConfigResource.Type.BROKER.id()).setResourceName("").setName(MIN_ISR).setValue("2")));
        commit(records);
        for (int broker = 1; broker <= BROKERS; broker++) {
            register(broker);
            heartbeat(request(broker));
        }
        for (int request = 0; request < REQUESTS; request++) {
            try {
                step(1 + random.nextInt(BROKERS));
            } catch (InvocationTargetException failure) {
                Throwable cause = failure;
                while (cause.getCause() != null) {
                    cause = cause.getCause();
                }
                // A real controller commits nothing either. A run reports its resignation instead.
                if (!(cause instanceof RuntimeException)) {
                    throw failure;
                }
            }
        }
    }

    private void step(int broker) throws ReflectiveOperationException {
        if (topicId == null) {
            createTopic();
            return;
        }
        int choice = random.nextInt(100);
        if (choice < 22) {
            heartbeat(request(broker));
        } else if (choice < 34) {
            heartbeat(request(broker).setWantFence(true));
        } else if (choice < 39) {
            heartbeat(request(broker).setWantShutDown(true));
        } else if (choice < 41) {
            // If one heartbeat also unfences the broker, Kafka bases two changes on the same state.
            heartbeat(request(broker));
            heartbeat(request(broker).setOfflineLogDirs(List.of(directory(broker, 0))));
            degraded.add(broker);
        } else if (choice < 49) {
            // The session of the old process expires first.
            heartbeat(request(broker).setWantFence(true));
            register(broker);
        } else if (choice < 50) {
            apply(replication, "unregisterBroker", broker);
        } else if (choice < 72) {
            alterIsr(broker);
        } else if (choice < 82) {
            reassign(random.nextInt(3) == 0 ? null : replicas());
        } else if (choice < 85) {
            apply(replication, "electLeaders", new ElectLeadersRequestData().setTopicPartitions(null));
        } else if (choice < 88) {
            apply(replication, "maybeElectUncleanLeaders");
        } else if (choice < 92) {
            configure(UNCLEAN, String.valueOf(random.nextBoolean()));
        } else if (choice < 95) {
            configure(MIN_ISR, String.valueOf(1 + random.nextInt(3)));
        } else if (choice < 99) {
            assignDirectory(broker);
        } else {
            apply(replication, "deleteTopics", context(0), List.of(topicId));
        }
    }

    private List<Integer> replicas() {
        List<Integer> brokers = new ArrayList<>();
        for (int broker = 1; broker <= BROKERS; broker++) {
            brokers.add(broker);
        }
        Collections.shuffle(brokers, random);
        return brokers.subList(0, 1 + Math.min(2, random.nextInt(5)));
    }

    private static Uuid directory(int broker, int number) {
        return new Uuid(broker, 1000 + number);
    }

    private long epoch(int broker) {
        return epochs.getOrDefault(broker, -1L);
    }

    private void register(int broker) throws ReflectiveOperationException {
        BrokerRegistrationRequestData request = new BrokerRegistrationRequestData()
                .setBrokerId(broker)
                .setClusterId("cluster")
                .setIncarnationId(new Uuid(broker, offset))
                .setLogDirs(List.of(directory(broker, 0), directory(broker, 1)))
                .setPreviousBrokerEpoch(random.nextBoolean() ? epoch(broker) : -1);
        request.listeners().add(
                new BrokerRegistrationRequestData.Listener().setName("PLAINTEXT").setHost("broker").setPort(9092));
        features.forEach((name, level) -> request.features().add(new BrokerRegistrationRequestData.Feature()
                .setName(name).setMinSupportedVersion((short) 1).setMaxSupportedVersion(level)));
        apply(cluster, "registerBroker", request, offset, new FinalizedControllerFeatures(features, offset), true);
    }

    private BrokerHeartbeatRequestData request(int broker) {
        return new BrokerHeartbeatRequestData()
                .setBrokerId(broker).setBrokerEpoch(epoch(broker)).setCurrentMetadataOffset(offset);
    }

    private void heartbeat(BrokerHeartbeatRequestData request) throws ReflectiveOperationException {
        if (epochs.containsKey(request.brokerId())) {
            apply(replication, "processBrokerHeartbeat", request, request.brokerEpoch());
        }
    }

    private void createTopic() throws ReflectiveOperationException {
        CreateTopicsRequestData.CreatableTopic topic = new CreateTopicsRequestData.CreatableTopic()
                .setName("t").setNumPartitions(-1).setReplicationFactor((short) -1);
        topic.assignments().add(new CreateTopicsRequestData.CreatableReplicaAssignment().setBrokerIds(replicas()));
        CreateTopicsRequestData request = new CreateTopicsRequestData();
        request.topics().add(topic);
        apply(replication, "createTopics", context(7), request, Set.of("t"));
    }

    /** Adds the broker to the ISR, or removes it. A leader in a failed directory sends no such request. */
    private void alterIsr(int broker) throws ReflectiveOperationException {
        PartitionRegistration state = (PartitionRegistration) call(replication, "getPartition", topicId, 0);
        if (degraded.contains(state.leader) && state.directory(state.leader).equals(directory(state.leader, 0))) {
            return;
        }
        List<Integer> isr = new ArrayList<>(Arrays.stream(state.isr).boxed().toList());
        if (random.nextInt(3) > 0 || !isr.remove(Integer.valueOf(broker))) {
            Arrays.stream(state.replicas).filter(id -> id == broker && !isr.contains(id)).forEach(isr::add);
        }
        AlterPartitionRequestData.PartitionData partition = new AlterPartitionRequestData.PartitionData()
                .setLeaderEpoch(state.leaderEpoch).setPartitionEpoch(state.partitionEpoch);
        for (int id : isr) {
            partition.newIsrWithEpochs().add(
                    new AlterPartitionRequestData.BrokerState().setBrokerId(id).setBrokerEpoch(epoch(id)));
        }
        AlterPartitionRequestData request =
                new AlterPartitionRequestData().setBrokerId(state.leader).setBrokerEpoch(epoch(state.leader));
        request.topics().add(
                new AlterPartitionRequestData.TopicData().setTopicId(topicId).setPartitions(List.of(partition)));
        apply(replication, "alterPartition", context(3), request);
    }

    /** Cancels the reassignment if there is no target. */
    private void reassign(List<Integer> target) throws ReflectiveOperationException {
        var partition = new AlterPartitionReassignmentsRequestData.ReassignablePartition().setReplicas(target);
        var topic = new AlterPartitionReassignmentsRequestData.ReassignableTopic()
                .setName("t").setPartitions(List.of(partition));
        apply(replication, "alterPartitionReassignments",
                new AlterPartitionReassignmentsRequestData().setTopics(List.of(topic)));
    }

    private void configure(String name, String value) throws ReflectiveOperationException {
        ConfigResource topic = new ConfigResource(ConfigResource.Type.TOPIC, "t");
        apply(configs, "incrementalAlterConfigs", Map.of(topic, Map.of(name, Map.entry(OpType.SET, value))), false);
    }

    private void assignDirectory(int broker) throws ReflectiveOperationException {
        PartitionRegistration state = (PartitionRegistration) call(replication, "getPartition", topicId, 0);
        if (Arrays.stream(state.replicas).anyMatch(id -> id == broker)) {
            var topic = new AssignReplicasToDirsRequestData.TopicData()
                    .setTopicId(topicId).setPartitions(List.of(new AssignReplicasToDirsRequestData.PartitionData()));
            // For a failed directory, Kafka bases two changes on the same state.
            int number = degraded.contains(broker) ? 1 : random.nextInt(2);
            var directory = new AssignReplicasToDirsRequestData.DirectoryData()
                    .setId(directory(broker, number)).setTopics(List.of(topic));
            apply(replication, "handleAssignReplicasToDirs", new AssignReplicasToDirsRequestData()
                    .setBrokerId(broker).setBrokerEpoch(epoch(broker)).setDirectories(List.of(directory)));
        }
    }

    private static Object context(int version) throws ReflectiveOperationException {
        RequestHeaderData header = new RequestHeaderData().setRequestApiVersion((short) version);
        return create(ControllerRequestContext.class, header, KafkaPrincipal.ANONYMOUS, OptionalLong.empty());
    }

    private static ApiMessageAndVersion versioned(ApiMessage record) {
        return new ApiMessageAndVersion(record, (short) 0);
    }

    private void apply(Object manager, String request, Object... args) throws ReflectiveOperationException {
        commit((List<?>) call(call(manager, request, args), "records"));
    }

    private void commit(List<?> records) throws ReflectiveOperationException {
        StringJoiner line = new StringJoiner(" ");
        for (Object each : records) {
            ApiMessageAndVersion record = (ApiMessageAndVersion) each;
            replay(record.message());
            offset++;
            ObjectSerializationCache cache = new ObjectSerializationCache();
            ByteBuffer bytes = ByteBuffer.allocate(MetadataRecordSerde.INSTANCE.recordSize(record, cache));
            MetadataRecordSerde.INSTANCE.write(record, cache, new ByteBufferAccessor(bytes));
            line.add(Base64.getEncoder().encodeToString(bytes.array()));
        }
        if (!records.isEmpty()) {
            System.out.println(line);
        }
    }

    private void replay(ApiMessage record) throws ReflectiveOperationException {
        if (record instanceof RegisterBrokerRecord broker) {
            epochs.put(broker.brokerId(), broker.brokerEpoch());
            degraded.remove(broker.brokerId());
            call(cluster, "replay", record, offset);
            return;
        }
        if (record instanceof TopicRecord topic) {
            topicId = topic.topicId();
        } else if (record instanceof RemoveTopicRecord) {
            topicId = null;
        }
        for (Object manager : List.of(featureControl, configs, cluster, replication)) {
            if (find(manager.getClass().getDeclaredMethods(), "replay", record).isPresent()) {
                call(manager, "replay", record);
            }
        }
    }

    /** Calls those of the setters that this release has. */
    private static Object build(Class<?> type, Map<String, Object> setters) throws ReflectiveOperationException {
        Object builder = create(Class.forName(type.getName() + "$Builder"));
        for (Map.Entry<String, Object> setter : setters.entrySet()) {
            if (find(builder.getClass().getDeclaredMethods(), setter.getKey(), setter.getValue()).isPresent()) {
                call(builder, setter.getKey(), setter.getValue());
            }
        }
        return call(builder, "build");
    }

    private static Object create(Class<?> type, Object... args) throws ReflectiveOperationException {
        Constructor<?> constructor = find(type.getDeclaredConstructors(), ".*", args).orElseThrow();
        return constructor.newInstance(arguments(constructor, args));
    }

    private static Object call(Object target, String name, Object... args) throws ReflectiveOperationException {
        Class<?> type = target instanceof Class<?> own ? own : target.getClass();
        Method method = find(type.getDeclaredMethods(), name, args).orElseThrow(() -> new NoSuchMethodException(name));
        return method.invoke(target, arguments(method, args));
    }

    private static <T extends Executable> Optional<T> find(T[] candidates, String name, Object... args) {
        Optional<T> found =
                Arrays.stream(candidates).filter(it -> it.getName().matches(name) && arguments(it, args) != null).findAny();
        found.ifPresent(it -> it.setAccessible(true));
        return found;
    }

    /** Omits the last primitives that this release lacks, and gives its other flags `false`. Returns null on a mismatch. */
    private static Object[] arguments(Executable callee, Object[] args) {
        Class<?>[] types = callee.getParameterTypes();
        Object[] fitted = Arrays.copyOf(args, types.length);
        for (int i = 0; i < Math.max(types.length, args.length); i++) {
            boolean isPrimitive = i < args.length && (args[i] instanceof Number || args[i] instanceof Boolean);
            if (i >= types.length ? !isPrimitive : !types[i].isPrimitive() && !types[i].isInstance(fitted[i])) {
                return null;
            }
            if (i < types.length && types[i] == boolean.class && !(fitted[i] instanceof Boolean)) {
                fitted[i] = false;
            } else if (i < types.length && types[i].isPrimitive() && !isPrimitive) {
                return null;
            }
        }
        return fitted;
    }
}
