import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.Arrays;
import java.util.stream.Collectors;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;
import org.testcontainers.utility.DockerImageName;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.regions.Region;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;

/** Linked Roundtable regions in one container. The system property roundtable.image names another image. */
final class RoundtableContainer extends GenericContainer<RoundtableContainer> {
    private static final int PORT = 8000;
    private static final Duration REQUEST_TIMEOUT = Duration.ofMinutes(2);

    private final HttpClient http =
            HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).proxy(HttpClient.Builder.NO_PROXY).build();

    RoundtableContainer(String... regions) {
        super(DockerImageName.parse(System.getProperty("roundtable.image", "roundtable:dev")));
        withCommand("--regions", String.join(",", regions));
        withExposedPorts(PORT);
        waitingFor(Wait.forHealthcheck());
    }

    /** Returns the URL that routes each request to the region it is signed for. */
    URI endpoint() {
        return URI.create("http://" + getHost() + ":" + getMappedPort(PORT));
    }

    /** Returns a new client for a region. */
    DynamoDbClient client(String region) {
        return DynamoDbClient.builder()
                .endpointOverride(endpoint())
                .region(Region.of(region))
                .credentialsProvider(StaticCredentialsProvider.create(AwsBasicCredentials.create("test", "test")))
                .build();
    }

    /** Cuts the link between two regions, or all links of one. */
    void cut(String... regions) throws IOException, InterruptedException {
        post("cut", regionsBody(regions));
    }

    /** Removes cuts and delays: between two regions, of one region, or everywhere. */
    void heal(String... regions) throws IOException, InterruptedException {
        post("heal", regionsBody(regions));
    }

    /** Waits until every region has all writes. */
    void converge() throws IOException, InterruptedException {
        post("converge", "{\"timeout\":\"30s\"}");
    }

    /** Moves the clocks of all regions forward. */
    void advanceTime(Duration by) throws IOException, InterruptedException {
        post("advance-time", "{\"by\":\"" + by.toMillis() + "ms\"}");
    }

    /** Calls any control route, such as delay or reset. */
    void post(String action, String json) throws IOException, InterruptedException {
        HttpRequest request = HttpRequest.newBuilder(endpoint().resolve("/dev/" + action))
                .header("Content-Type", "application/json")
                .timeout(REQUEST_TIMEOUT)
                .POST(HttpRequest.BodyPublishers.ofString(json))
                .build();
        HttpResponse<String> response = http.send(request, HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IOException(action + ": HTTP " + response.statusCode() + ": " + response.body());
        }
    }

    private static String regionsBody(String... regions) {
        return Arrays.stream(regions).map(r -> '"' + r + '"').collect(Collectors.joining(",", "{\"regions\":[", "]}"));
    }
}
