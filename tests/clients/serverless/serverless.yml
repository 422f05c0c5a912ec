# Both the node and serverless-offline read this file.
service: shop

provider:
  name: aws
  runtime: nodejs20.x

plugins:
  - serverless-offline

functions:
  invoicer:
    handler: handler.invoice
    events:
      - stream:
          type: dynamodb
          arn: !GetAtt Orders.StreamArn
          startingPosition: LATEST
          filterPatterns:
            - eventName: [INSERT]
  auditor:
    name: audit-${sls:stage}
    handler: handler.audit
    events:
      - stream:
          type: dynamodb
          arn:
            Fn::GetAtt: [Orders, StreamArn]

resources:
  Resources:
    Orders:
      Type: AWS::DynamoDB::Table
      Properties:
        TableName: orders
        BillingMode: PAY_PER_REQUEST
        AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
        KeySchema: [{ AttributeName: id, KeyType: HASH }]
        StreamSpecification: { StreamViewType: NEW_AND_OLD_IMAGES }
