import static org.junit.jupiter.api.Assertions.assertEquals;
import static software.amazon.awssdk.services.dynamodb.model.AttributeValue.fromS;

import java.time.Duration;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.testcontainers.junit.jupiter.Container;
import org.testcontainers.junit.jupiter.Testcontainers;
import software.amazon.awssdk.services.dynamodb.DynamoDbClient;
import software.amazon.awssdk.services.dynamodb.model.AttributeDefinition;
import software.amazon.awssdk.services.dynamodb.model.BillingMode;
import software.amazon.awssdk.services.dynamodb.model.KeySchemaElement;
import software.amazon.awssdk.services.dynamodb.model.ReplicationGroupUpdate;

@Testcontainers
class ConflictTest {
    @Container
    static final RoundtableContainer roundtable = new RoundtableContainer("us-east-1", "eu-west-1");

    @Test
    void lastWriterWins() throws Exception {
        try (var us = roundtable.client("us-east-1"); var eu = roundtable.client("eu-west-1")) {
            createGlobalTable(us, "eu-west-1");
            roundtable.converge();

            roundtable.cut("us-east-1", "eu-west-1");
            putFruit(eu, "apple");
            roundtable.advanceTime(Duration.ofSeconds(1));
            putFruit(us, "pear");
            assertEquals("apple", getFruit(eu));

            roundtable.heal();
            roundtable.converge();
            assertEquals("pear", getFruit(eu));
        }
    }

    private static void createGlobalTable(DynamoDbClient client, String otherRegion) {
        client.createTable(r -> r.tableName("Carts")
                .keySchema(KeySchemaElement.builder().attributeName("id").keyType("HASH").build())
                .attributeDefinitions(AttributeDefinition.builder().attributeName("id").attributeType("S").build())
                .billingMode(BillingMode.PAY_PER_REQUEST));
        client.updateTable(r -> r.tableName("Carts")
                .replicaUpdates(ReplicationGroupUpdate.builder().create(c -> c.regionName(otherRegion)).build()));
    }

    private static void putFruit(DynamoDbClient client, String fruit) {
        client.putItem(r -> r.tableName("Carts").item(Map.of("id", fromS("1"), "fruit", fromS(fruit))));
    }

    private static String getFruit(DynamoDbClient client) {
        return client.getItem(r -> r.tableName("Carts").key(Map.of("id", fromS("1")))).item().get("fruit").s();
    }
}
