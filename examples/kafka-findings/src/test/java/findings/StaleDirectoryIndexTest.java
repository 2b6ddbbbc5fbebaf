package findings;

import static org.junit.jupiter.api.Assertions.assertNull;

import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;

/** The controller must handle a failed log directory, whatever has happened to its former topics. */
class StaleDirectoryIndexTest extends ClusterFixture {
    private String directory;

    @BeforeEach
    void createAReplica() throws Exception {
        logDirsPerBroker = 2;
        startCluster(2);
        createTopic(Map.of(), 1);
        // A broker halts if the directory with its metadata log fails.
        if (log(1).parentDir().equals(broker(1).config().metadataLogDir())) {
            moveToOtherLogDir(1);
        }
        directory = log(1).parentDir();
        await("the controller knows the replica's directory",
            () -> broker(1).logManager().directoryId(directory).get().equals(partition().directory(1)));
    }

    /** Returns the controller's fault, once it has one or has recorded the failure. */
    private Exception failDirectory() throws Exception {
        tolerateFaults();
        broker(1).logDirFailureChannel().maybeAddOfflineLogDir(directory, "injected", new IOException());
        await("the controller has the heartbeat", () -> cluster.nonFatalFaultHandler().firstException() != null
            || broker(0).metadataCache().currentImage().cluster().broker(1).directories().size() == 1);
        // A controlled shutdown needs a heartbeat that succeeds.
        broker(1).shutdown(Duration.ofSeconds(1));
        return cluster.nonFatalFaultHandler().firstException();
    }

    @Test
    void directoryFailsAfterItsOfflineTopicWasDeleted() throws Exception {
        stop(1);
        deleteTopic();
        start(1);
        assertNull(failDirectory(), "stale-directory-index: heartbeat");
    }

    @Test
    void controlWithATopicThatWasOnline() throws Exception {
        deleteTopic();
        assertNull(failDirectory());
    }
}
