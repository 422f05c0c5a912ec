# A seed with one stream handler, for the tests of both packages.
service: shop
functions:
  invoicer:
    events:
      - stream: { type: dynamodb, arn: !GetAtt Orders.StreamArn }
resources:
  Resources:
    Orders:
      Type: AWS::DynamoDB::Table
      Properties:
        TableName: orders
        AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
        KeySchema: [{ AttributeName: id, KeyType: HASH }]
        StreamSpecification: { StreamViewType: KEYS_ONLY }
