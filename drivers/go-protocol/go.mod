module highwater/drivers/protocol

go 1.27
