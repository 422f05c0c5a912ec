# One function with two streams, and more parallelism than the runtime emulator survives.
Transform: AWS::Serverless-2016-10-31

Globals:
  Function:
    Runtime: python3.12
    Timeout: 8

Resources:
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: orders
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      StreamSpecification: { StreamViewType: NEW_AND_OLD_IMAGES }

  Refunds:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: refunds
      BillingMode: PAY_PER_REQUEST
      AttributeDefinitions: [{ AttributeName: id, AttributeType: S }]
      KeySchema: [{ AttributeName: id, KeyType: HASH }]
      StreamSpecification: { StreamViewType: NEW_AND_OLD_IMAGES }

  Invoicer:
    Type: AWS::Serverless::Function
    Properties:
      Handler: handler.lambda_handler
      Events:
        Orders:
          Type: DynamoDB
          Properties:
            Stream: !GetAtt Orders.StreamArn
            StartingPosition: LATEST
            BatchSize: 2
            ParallelizationFactor: 10
            FunctionResponseTypes: [ReportBatchItemFailures]
        Refunds:
          Type: DynamoDB
          Properties:
            Stream: !GetAtt Refunds.StreamArn
            StartingPosition: TRIM_HORIZON
            BatchSize: 2
            ParallelizationFactor: 10
