"""Units of a table and its index: an update sets what it names, keeps the rest, and drops the other mode's."""

from .case import Case, key_parameters

BY_REQUEST = {"BillingMode": "PAY_PER_REQUEST"}
MEMBERS = {
    "ProvisionedThroughput": ("ReadCapacityUnits", "WriteCapacityUnits"),
    "OnDemandThroughput": ("MaxReadRequestUnits", "MaxWriteRequestUnits"),
    "WarmThroughput": ("ReadUnitsPerSecond", "WriteUnitsPerSecond"),
}


def units(provisioned=None, on_demand=None, warm=None):
    """The parameters for these pairs of reads and writes. A half that is `None` is left out."""
    pairs = zip(MEMBERS.items(), (provisioned, on_demand, warm))
    return {
        parameter: {name: value for name, value in zip(names, pair) if value is not None}
        for (parameter, names), pair in pairs if pair
    }


def of_index(**pairs):
    return {"GlobalSecondaryIndexUpdates": [{"Update": {"IndexName": "by-sk", **units(**pairs)}}]}


class Throughput(Case):
    has_table = False

    def create(self, mode, of_table, of_its_index):
        index = {
            "IndexName": "by-sk", "KeySchema": [{"AttributeName": "sk", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"}, **of_its_index,
        }
        self.table = self.new_table(**key_parameters("S", "N"), BillingMode=mode, GlobalSecondaryIndexes=[index], **of_table)

    def update(self, **parameters):
        self.client.update_table(TableName=self.table, **parameters)

    def assert_shown(self, of_table, of_its_index):
        table = self.client.describe_table(TableName=self.table)["Table"]
        for described, expected in ((table, of_table), (table["GlobalSecondaryIndexes"][0], of_its_index)):
            shown = {
                parameter: {name: value for name, value in described[parameter].items() if name in names}
                for parameter, names in MEMBERS.items() if parameter in described
            }
            self.assertEqual(shown, expected)

    def test_units_that_are_not_named_are_kept(self):
        self.create("PROVISIONED", units((5, 6), warm=(100, 200)), units((20, 30)))
        self.update(**of_index(warm=(300, 400)))
        self.assert_shown(units((5, 6), warm=(100, 200)), units((20, 30), warm=(300, 400)))
        self.update(**units((7, 8), warm=(101, None)), **of_index(warm=(None, 401)))
        self.assert_shown(units((7, 8), warm=(101, 200)), units((20, 30), warm=(300, 401)))

    def test_a_change_of_mode_drops_the_units_of_the_other_mode(self):
        warm = (13_000, 5_000)
        self.create("PROVISIONED", units((5, 6), warm=warm), units((20, 30), warm=warm))
        self.update(**BY_REQUEST, **units(on_demand=(1, 2)), **of_index(on_demand=(3, 4)))
        self.update(**units(on_demand=(None, 9)), **of_index(on_demand=(-1, None)))
        self.assert_shown(units((0, 0), (1, 9), warm), units((0, 0), (None, 4), warm))
        self.update(BillingMode="PROVISIONED", **units((7, 8)), **of_index(provisioned=(9, 10)))
        self.assert_shown(units((7, 8), warm=warm), units((9, 10), warm=warm))
        self.update(**BY_REQUEST)
        self.assert_shown(units((0, 0), warm=warm), units((0, 0), warm=warm))

    def test_units_of_the_other_mode_are_refused(self):
        bad = "One or more parameter values were invalid: "
        self.create("PROVISIONED", units((5, 6)), units((20, 30)))
        text = bad + "MaxReadRequestUnits for OnDemandThroughput cannot be specified when the table BillingMode is PROVISIONED"
        self.invalid(text, "update_table", TableName=self.table, **units(on_demand=(1, 2)))
        self.invalid(text, "update_table", TableName=self.table, **of_index(on_demand=(1, 2)))
        text = bad + "ProvisionedThroughput should not be specified for index: by-sk when BillingMode is PAY_PER_REQUEST"
        self.invalid(text, "update_table", TableName=self.table, **BY_REQUEST, **of_index(provisioned=(1, 2)))
