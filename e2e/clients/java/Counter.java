import java.net.URI;
import java.util.Map;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.AttributeValue;

/** Increments a counter and reads it back, with default settings. See counters_test.go. */
public class Counter {
  public static void main(String[] args) throws InterruptedException {
    var client = DynamoDbClient.builder().endpointOverride(URI.create(System.getenv("AWS_ENDPOINT_URL"))).build();
    var key = Map.of("pk", AttributeValue.fromS("java"));
    var one = Map.of(":one", AttributeValue.fromN("1"));
    for (boolean add = true; ; add = !add) {
      long began = System.currentTimeMillis();
      String result;
      try {
        var item = add
            ? client.updateItem(r -> r.tableName("counters").key(key).updateExpression("ADD n :one")
                .expressionAttributeValues(one).returnValues("ALL_NEW")).attributes()
            : client.getItem(r -> r.tableName("counters").key(key).consistentRead(true)).item();
        result = item.get("n").n();
      } catch (RuntimeException e) {
        result = e.toString();
      }
      System.out.println((add ? "add " : "get ") + (System.currentTimeMillis() - began) + " " + result);
      Thread.sleep(50);
    }
  }
}
