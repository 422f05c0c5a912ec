"""Haystack's document store for DynamoDB works unchanged. AWS_ENDPOINT_URL names the node."""

import os

# Haystack reads this when it is imported.
os.environ["HAYSTACK_TELEMETRY_ENABLED"] = "False"

from documents import DIMENSIONS, DOCUMENTS, QUERY, embed, expect
from haystack import Document
from haystack.document_stores.types import DuplicatePolicy
from haystack_integrations.components.retrievers.dynamodb import DynamoDBEmbeddingRetriever
from haystack_integrations.document_stores.dynamodb import DynamoDBDocumentStore

store = DynamoDBDocumentStore(table_name="haystack", embedding_dimension=DIMENSIONS)
retriever = DynamoDBEmbeddingRetriever(document_store=store)


def search(**options):
    # Haystack's score is 1 - distance / 2.
    return lambda: [
        (doc.id, 2 * (1 - doc.score)) for doc in retriever.run(query_embedding=embed(QUERY), **options)["documents"]
    ]


documents = [
    Document(id=id, content=text, meta={"topic": topic}, embedding=embed(text))
    for id, (text, topic) in DOCUMENTS.items()
]
documents.append(Document(id="e", content="stored, but not indexed"))
assert store.write_documents(documents) == 5
assert store.write_documents(documents, DuplicatePolicy.SKIP) == 0
assert store.count_documents() == 5

expect(search(), "acbd")
expect(search(top_k=2), "ac")
[best] = retriever.run(query_embedding=embed(QUERY), top_k=1)["documents"]
assert (best.content, best.meta, best.embedding) == (QUERY, {"topic": "food"}, None), best

# The store asks for the best 100 and filters them itself.
tech = {"field": "meta.topic", "operator": "==", "value": "tech"}
expect(search(filters=tech), "cd")

store.delete_documents(["a"])
expect(search(), "cbd")
assert store.delete_by_filter(tech) == 2
expect(search(), "b")
