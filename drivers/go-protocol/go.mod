module highwater/drivers/protocol

go 1.26.0
