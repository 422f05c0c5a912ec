// Follows the first stream, and prints `id old new` for each record until the item `end`.
//
// Usage: node consume.js ENDPOINT

import { DynamoDBStreams } from "@aws-sdk/client-dynamodb-streams";
import readable from "dynamodb-streams-readable";

const client = new DynamoDBStreams({
  endpoint: process.argv[2],
  region: "us-east-1",
  credentials: { accessKeyId: "any", secretAccessKey: "any" },
  maxAttempts: 30,
});
const { Streams } = await client.listStreams({ TableName: "counters" });
const records = readable(client, Streams[0].StreamArn, { readInterval: 50 });

for await (const page of records) {
  for (const { Keys, OldImage, NewImage } of page.map((record) => record.dynamodb)) {
    console.log(Keys.id.S, OldImage?.count.N ?? "0", NewImage.count.N);
    if (Keys.id.S === "end") records.close();
  }
}
